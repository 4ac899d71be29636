package test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// The two configuration files of the reference article, with placeholders for the addresses of the
// test hosts. The store element is embedded in ActiveMQ's stock activemq.xml.
const (
	articleZoo = `tickTime=2000
initLimit=10
syncLimit=5
dataDir=%s
clientPort=2181
`
	articleStore = `<beans xmlns="http://www.springframework.org/schema/beans">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer">
    <property name="locations"><value>file:${activemq.conf}/credentials.properties</value></property>
  </bean>
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="ganinfo_mq" dataDirectory="${activemq.data}">
    <persistenceAdapter>
      <replicatedLevelDB
		directory="${activemq.data}/leveldb"
		replicas="3"
		bind="tcp://0.0.0.0:0"
		zkAddress="%s"
		hostname="%s"
		/>
    </persistenceAdapter>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://0.0.0.0:61616?maximumConnections=1000&amp;wireFormat.maxFrameSize=104857600"/>
    </transportConnectors>
  </broker>
</beans>
`
)

// An installation is a node on its own host, with bin, conf and data in the directory home.
type installation struct {
	*testing.T
	ctx  context.Context
	host proc.Host
	home string
}

// install creates an installation with this activemq.xml. The node is stopped at the end of the test.
func install(ctx context.Context, t *testing.T, host proc.Host, xml string) *installation {
	t.Helper()
	bin, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	// Hide /etc/default. Debian's ActiveMQ package may have put settings there that apply to every
	// installation.
	host.Prefix = append(host.Prefix, "sh", "-c", `mount --bind "$0" /etc/default && exec "$@"`, t.TempDir())
	n := &installation{t, ctx, host, filepath.Join(t.TempDir(), "activemq")}
	for _, dir := range []string{"bin", "conf"} {
		if err := os.MkdirAll(filepath.Join(n.home, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(bin, filepath.Join(n.home, "bin/activemq")); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"activemq.xml": xml, "credentials.properties": "activemq.username=system\n",
	} {
		if err := os.WriteFile(filepath.Join(n.home, "conf", name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		n.ctx = context.Background()
		n.task("stop")
	})
	return n
}

// task runs a task of bin/activemq from the root directory, as an init script does.
func (n *installation) task(name string, args ...string) {
	n.Helper()
	argv := append(append(n.host.Prefix[:len(n.host.Prefix):len(n.host.Prefix)], filepath.Join(n.home, "bin/activemq"), name), args...)
	cmd := exec.CommandContext(n.ctx, argv[0], argv[1:]...)
	cmd.Dir = "/"
	if out, err := cmd.CombinedOutput(); err != nil {
		n.Fatalf("%s: activemq %s: %v\n%s", n.host.IP, name, err, out)
	}
}

func (n *installation) log() string {
	raw, err := os.ReadFile(filepath.Join(n.home, "data/activemq.log"))
	if err != nil && !os.IsNotExist(err) {
		n.Fatal(err)
	}
	return string(raw)
}

// waitForLog waits until the log contains all lines, in order, after the offset from. Each line has
// the form "MESSAGE | LOGGER", where MESSAGE is a regular expression and LOGGER is the end of the
// logger's name.
//
// One goroutine logs role changes and another logs replication progress. Their relative order is
// undefined, so one call must not mix the two kinds of lines.
func (n *installation) waitForLog(from int, lines ...string) {
	n.Helper()
	var order []string
	for _, line := range lines {
		message, logger, _ := strings.Cut(line, " | ")
		order = append(order, `(?m:^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} \| INFO  \| `+message+` \| org\.apache\.activemq\.`+regexp.QuoteMeta(logger)+` \| .+$)`)
	}
	want := regexp.MustCompile(`(?s)` + strings.Join(order, ".*"))
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for !want.MatchString(n.log()[from:]) {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			n.Fatalf("%s: want the lines\n%s\ngot\n%s", n.host.IP, strings.Join(lines, "\n"), n.log()[from:])
		}
	}
}

// TestArticleAsWritten installs three hosts as the reference article describes and starts them with
// bin/activemq start. Each log line in the article must appear when its event happens.
func TestArticleAsWritten(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 2*time.Minute)
	net := hosts.New(t, 3)
	zk := zookeeper.New(t, zookeeper.Options{Hosts: net.Hosts, Config: articleZoo})
	var nodes []*installation
	for _, host := range net.Hosts {
		nodes = append(nodes, install(ctx, t, host, fmt.Sprintf(articleStore, zk.Connect(), host.IP)))
	}
	for _, n := range nodes {
		n.task("start", "--wait", "0s")
	}
	const elector, store = "leveldb.replicated.MasterElector", "leveldb.replicated.MasterLevelDBStore"
	master, slaves := waitElected(ctx, t, nodes)
	master.waitForLog(0, "Master started: tcp://"+regexp.QuoteMeta(master.host.IP)+`:\d+ | `+elector)
	const id = `[0-9a-f-]{16,36}`
	master.waitForLog(0, "Slave has connected: "+id+" | "+store, "Slave has now caught up: "+id+" | "+store)
	for _, slave := range slaves {
		slave.waitForLog(0, "Slave started | "+elector)
		// A slave that receives a snapshot before the master's first report has no log file to
		// skip, so either line may appear.
		slave.waitForLog(0, `Slave (skipping download of: log/[0-9a-f]{16}\.log|requested: log/[0-9a-f-]+) | leveldb.replicated.SlaveLevelDBStore`,
			"Attached | leveldb.replicated.SlaveLevelDBStore")
	}

	master.task("stop")
	next, rest := waitElected(ctx, t, slaves)
	next.waitForLog(0, "Master started: tcp://"+regexp.QuoteMeta(next.host.IP)+`:\d+ | `+elector)
	next.waitForLog(0, "Connector openwire started | broker.TransportConnector")
	next.waitForLog(0, "Slave has now caught up: "+id+" | "+store)
	from := len(next.log())
	rest[0].task("stop")
	few := `Not enough cluster members connected to elect a master\. | ` + elector
	next.waitForLog(from, "Slave has disconnected: "+id+" | "+store)
	next.waitForLog(from, few, "Demoted to slave | "+elector,
		`Apache ActiveMQ 5\.15\.3\S* .*\(ganinfo_mq, ID:\S+\) is shutting down | broker.BrokerService`, "Connector openwire stopped | broker.TransportConnector",
		`Stopped LevelDB\[`+regexp.QuoteMeta(next.home)+`/data/leveldb\] | leveldb.LevelDBStore`, "Master stopped | "+elector, few)
	next.waitForLog(from, few, few, few)
}

// waitElected waits until one of the nodes accepts clients. It returns that node and the other
// nodes. The line "Master started" is not sufficient, because a promotion can be interrupted.
func waitElected(ctx context.Context, t *testing.T, nodes []*installation) (master *installation, others []*installation) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		for i, n := range nodes {
			if log := n.log(); strings.LastIndex(log, "Connector openwire started") > strings.LastIndex(log, "Demoted to slave") {
				return n, append(append(others, nodes[:i]...), nodes[i+1:]...)
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatal("no node is elected")
		}
	}
}
