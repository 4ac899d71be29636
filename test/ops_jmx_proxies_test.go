package test

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestProxies manages a node from Java through ActiveMQ's JMX interfaces, with the calls carried
// over Jolokia.
func TestProxies(t *testing.T) {
	tools, ctx := monitoringTools(t), timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 1})
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	at := "127.0.0.1:" + strconv.Itoa(ports[0])
	c.Nodes[0].Args = append(c.Nodes[0].Args, "--console", at)
	c.Start()
	c.Master(ctx)
	path, err := exec.CommandContext(ctx, "../scripts/activemq.sh").Output()
	if err != nil {
		t.Fatal(err)
	}
	jars, classes := strings.TrimSpace(string(path))+":"+filepath.Join(tools, "../jmx/*"), t.TempDir()
	if out, err := exec.CommandContext(ctx, "javac", "-cp", jars, "-d", classes, "clients/jmx/Proxies.java").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	out, err := exec.CommandContext(ctx, "java", "-cp", jars+":"+classes, "Proxies", at, "ganinfo_mq").Output()
	if err != nil {
		t.Fatal(err)
	}
	want := `broker ganinfo_mq, slave false
queues 2
size 3, memory 0, total 3
moved 1
removed true
left 1, other 1
browsed three, blue
purged 0
names [org.apache.activemq:brokerName=ganinfo_mq,destinationName=orders,destinationType=Queue,type=Broker]
`
	if string(out) != want {
		t.Errorf("%s\nwant\n%s", out, want)
	}
}
