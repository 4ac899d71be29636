package config

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// Each JVM option either keeps its meaning or is reported with its replacement. The options are
// those of ActiveMQ's bin/env and some common additions.
func TestOptions(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	write(t, map[string]string{
		"a.properties": "a=file\n",
		"conf/activemq.xml": `<beans><bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"><property name="location" value="file:a.properties"/></bean>
			<broker brokerName="${name}-${a}-${b:default}"/></beans>`,
	})
	ordinary := []string{"-Xms64M", "-Xmx128M", "-Djava.util.logging.config.file=logging.properties", "-Djava.security.auth.login.config=/opt/conf/login.config", "-Dcom.sun.management.jmxremote", "-XX:+UseG1GC"}
	for _, c := range []struct{ option, want string }{
		{"-Dname=x", ""},
		{"-javaagent:/opt/jmx_prometheus_javaagent.jar=8080:conf.yml", "quorate cluster status --json"},
		{"-Dcom.sun.management.jmxremote.port=1099", "there is no JMX"},
		{"-Dcom.sun.management.jmxremote.password=hidden", "password=…"},
		{"-Dnme=x", "the configuration does not use this property"},
		{"-Dactivemq.data=/data", "set the variable ACTIVEMQ_DATA"},
		{"-Duser.timezone=Europe/Nowhere", "expected a name such as Europe/Berlin"},
	} {
		options := append([]string{"-Dname=orders", "-Da=option"}, ordinary...)
		cfg, report, err := Load(Sources{File: "conf/activemq.xml", Options: append(options, c.option), Environ: []string{"b=environment"}})
		if err != nil {
			t.Fatal(err)
		}
		if name := strings.Replace(cfg.BrokerName, "x-", "orders-", 1); name != "orders-file-environment" || cfg.MemoryLimit > 128*mib {
			t.Errorf("%s: the broker is %q and has %d bytes", c.option, cfg.BrokerName, cfg.MemoryLimit)
		}
		var got []string
		for _, f := range report.Options() {
			got = append(got, report.Text(f))
		}
		if len(got) > 1 || c.want == "" && len(got) > 0 || !strings.Contains(strings.Join(got, ""), c.want) || strings.Contains(strings.Join(got, ""), "hidden") {
			t.Errorf("%s: want %q, got %q", c.option, c.want, got)
		}
	}
}

func TestOverriddenHeapSize(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(500 * mib)) // as GOMEMLIMIT does
	cfg, report, err := Load(Sources{Options: []string{"-Xmx777m"}})
	if err != nil {
		t.Fatal(err)
	}
	if all := report.Options(); cfg.MemoryLimit != 500*mib || len(all) != 1 || !strings.Contains(all[0].Reason, "GOMEMLIMIT") {
		t.Errorf("the limit is %d, and the report has %+v", cfg.MemoryLimit, report.Findings)
	}
}

func TestTimeZoneOfJava(t *testing.T) {
	cfg, _, err := Load(Sources{Options: []string{"-Duser.timezone=Europe/Berlin"}})
	if err != nil || cfg.Zone.String() != "Europe/Berlin" {
		t.Errorf("got %+v, %v", cfg, err)
	}
}

func TestUnknownTimeZoneVariable(t *testing.T) {
	for value, warnings := range map[string]int{"": 0, "CST-8": 0, "Europe/Berlin": 0, "Berlin": 1} {
		_, report, err := Load(Sources{Environ: []string{"TZ=" + value}})
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.DeleteFunc(report.Warnings(), func(f Finding) bool { return f.What != "TZ="+value }); len(got) != warnings {
			t.Errorf("TZ=%s: got %v", value, got)
		}
	}
}

// The lowest limit between the process's control group and the root applies.
func TestControlGroups(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"a service of systemd": {map[string]string{
			"proc/self/cgroup": "0::/system.slice/quorate.service\n", "sys/fs/cgroup/system.slice/quorate.service/memory.max": "268435456\n",
			"sys/fs/cgroup/system.slice/memory.max": "max\n"}, 256 * mib},
		"its slice has less": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "268435456\n", "sys/fs/cgroup/a/memory.max": "134217728\n"}, 128 * mib},
		"a container": {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "536870912\n"}, 512 * mib},
		"version 1": {map[string]string{"proc/self/cgroup": "3:cpu:/x\n2:memory:/x\n1:name=systemd:/x\n",
			"sys/fs/cgroup/memory/x/memory.limit_in_bytes": "268435456\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, 256 * mib},
		"throttled earlier": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "268435456\n", "sys/fs/cgroup/a/memory.high": "134217728\n"}, 128 * mib},
		"version 1 with a hidden parent": {map[string]string{"proc/self/cgroup": "2:hugetlb,memory:/pod/x\n",
			"sys/fs/cgroup/hugetlb,memory/memory.stat": "cache 1\nhierarchical_memory_limit 268435456\nhierarchical_memsw_limit 1\n"}, 256 * mib},
		"nothing": {map[string]string{"proc/self/cgroup": "0::/\n"}, 0},
	} {
		root := t.TempDir()
		for file, text := range c.files {
			path := filepath.Join(root, file)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := cgroupMemoryLimit(root); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
