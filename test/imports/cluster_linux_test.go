package imports

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/Azure/go-amqp"
	mqtt "github.com/eclipse/paho.mqtt.golang"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/oldstore"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

const clusterXML = `<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="cluster" dataDirectory="${activemq.data}" useJmx="false" schedulerSupport="true">
    <persistenceAdapter>
      <replicatedLevelDB directory="${activemq.data}/leveldb" replicas="3" bind="tcp://127.0.0.1:%d" hostname="127.0.0.1"
        zkAddress="%s" zkPath="/activemq/leveldb-stores" zkSessionTimeout="20s" logSize="262144"/>
    </persistenceAdapter>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://%s"/>
      <transportConnector name="mqtt" uri="mqtt://%s"/>
      <transportConnector name="amqp" uri="amqp://%s"/>
    </transportConnectors>
  </broker>
</beans>`

// A machine is a broker installation with its own ports.
type machine struct {
	name, home           string
	openWire, mqtt, amqp string
}

type cluster struct {
	t        *testing.T
	dir      string
	machines []*machine
}

func freePort(t testing.TB) int {
	ports, err := proc.Ports(1)
	check(t, err)
	return ports[0]
}

// eventually polls until done returns true, and fails the test after two minutes.
func eventually(t testing.TB, condition string, done func() bool) {
	t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(2 * time.Minute); !done(); {
		select {
		case <-tick.C:
		case <-limit:
			t.Fatal("timed out: " + condition)
		}
	}
}

// newCluster installs ActiveMQ 5.15.3 three times, and packs Quorate's archive.
func newCluster(t *testing.T) *cluster {
	classPath(t, "5.15.3")
	zk := zookeeper.New(t, zookeeper.Options{Servers: 1})
	c := &cluster{t: t, dir: t.TempDir()}
	binary, err := proc.Binary()
	check(t, err)
	address := func() string { return fmt.Sprintf("127.0.0.1:%d", freePort(t)) }
	for _, name := range []string{"mq1", "mq2", "mq3"} {
		m := &machine{name, filepath.Join(c.dir, name), address(), address(), address()}
		c.machines = append(c.machines, m)
		c.run(m, `from=$(cd ../../.cache/imports/5.15.3 && pwd); mkdir -p /opt/activemq/data; cp -r "$from/bin" "$from/conf" /opt/activemq; ln -s "$from/lib" /opt/activemq/lib`)
		check(t, os.WriteFile(m.home+"/conf/activemq.xml", fmt.Appendf(nil, clusterXML, freePort(t), zk.Connect(), m.openWire, m.mqtt, m.amqp), 0o644))
		t.Cleanup(func() {
			if m.kill(t); t.Failed() {
				log := m.log()
				t.Logf("the log of %s ends with:\n%s", m.name, log[max(len(log)-2500, 0):])
			}
		})
	}
	c.run(c.machines[0], fmt.Sprintf(`mkdir -p %[1]s/new/bin; cp %[2]s %[1]s/new/bin/quorate; ln -s quorate %[1]s/new/bin/activemq
../../scripts/archive.sh %[1]s new quorate-VERSION-linux-amd64.tar.gz`, c.dir, binary))
	return c
}

// run runs commands from the manual, adapted to the simulated machine m.
func (c *cluster) run(m *machine, commands string) string {
	c.t.Helper()
	pairs := []string{"scp ", "cp ", "quorate-VERSION-linux-amd64.tar.gz", c.dir + "/quorate.tar.gz"}
	for _, other := range c.machines {
		pairs = append(pairs, other.name+":/opt/activemq", other.home, other.name+":61616", other.openWire)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", strings.NewReplacer(append(pairs, "/opt/activemq", m.home)...).Replace(commands))
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.dir, "QUORATE_CONSOLE=off", "ACTIVEMQ_OPTS=-XX:TieredStopAtLevel=1 " + javaOptions}
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s: %s: %v\n%s", m.name, commands, err, out)
	}
	return string(out)
}

func (m *machine) log() (text string) {
	files, _ := filepath.Glob(m.home + "/data/*.log") // the pattern is valid
	for _, file := range files {
		b, _ := os.ReadFile(file) // the log may be incomplete
		text += string(b)
	}
	return text
}

// kill sends SIGKILL to the process of an installation, if it has one.
func (m *machine) kill(t *testing.T) {
	files, _ := filepath.Glob(m.home + "/data/*.pid") // the pattern is valid
	for _, file := range files {
		text, _ := os.ReadFile(file)
		pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		running := func() bool {
			command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
			return strings.Contains(string(command), m.home)
		}
		if running() {
			check(t, syscall.Kill(pid, syscall.SIGKILL))
			eventually(t, "the end of "+m.name, func() bool { return !running() })
		}
	}
}

func (c *cluster) master() (master *machine) {
	eventually(c.t, "a master", func() bool {
		for _, m := range c.machines {
			if conn, err := net.Dial("tcp", m.amqp); err == nil {
				conn.Close()
				master = m
			}
		}
		return master != nil
	})
	return master
}

// TestReplicatedCluster runs the commands of docs/importing.md on a replicated LevelDB cluster that was filled, partly
// consumed and killed. One slave is killed early, so its replica is outdated.
func TestReplicatedCluster(t *testing.T) {
	if !*withActiveMQ {
		t.Skip("make suite NAME=import runs this")
	}
	c := newCluster(t)
	for _, m := range c.machines {
		c.run(m, "/opt/activemq/bin/activemq start")
	}
	master := c.master()
	for _, m := range c.machines {
		eventually(t, m.name+" as a slave", func() bool { return m == master || strings.Contains(m.log(), "| Attached") })
	}
	stale := c.machines[(slices.Index(c.machines, master)+1)%3]
	subscribers(t, master, 0)
	client := oldstore.Connect(t, "tcp://"+master.openWire, "")
	orders := &wire.Destination{Kind: wire.TypeQueue, Name: "orders"}
	client.Must(&wire.DestinationInfo{ConnectionID: client.ID(), Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "Consumer.nightly.VirtualTopic.x"}})
	client.Publish(orders, 0, 500)
	stale.kill(t)
	client.Consume(orders, 200)
	client.Publish(orders, 500, 700)
	client.Publish(&wire.Destination{Kind: wire.TypeTopic, Name: "sensors.a"}, 0, 5)
	client.Publish(orders, 5000, 5001, wire.Property{Name: "AMQ_SCHEDULED_DELAY", Value: int64(86_400_000)})
	for _, m := range c.machines {
		m.kill(t)
	}
	client.Close()

	out := c.followManual()
	if t.Log(out); !strings.Contains(out, "bytes behind") || !strings.Contains(out, "the import is complete") {
		t.Error("the output names no outdated replica, or no success")
	}
	master = c.master()
	client = oldstore.Connect(t, "tcp://"+master.openWire, "")
	defer client.Close()
	all := client.Drain(&wire.ConsumerInfo{Destination: orders}, nil)
	for i, m := range all {
		if m.CorrelationID != strconv.Itoa(200+i) {
			t.Fatalf("message %d is %s", i, m.CorrelationID)
		}
	}
	if jobs := client.Jobs(); len(all) != 500 || len(jobs) != 1 {
		t.Errorf("%d of 500 messages, and %d of 1 scheduled ones", len(all), len(jobs))
	}
	subscribers(t, master, 5)
	client.Publish(&wire.Destination{Kind: wire.TypeTopic, Name: "VirtualTopic.x"}, 0, 2)
	if n := len(client.Drain(&wire.ConsumerInfo{Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "Consumer.nightly.VirtualTopic.x"}}, nil)); n != 2 {
		t.Errorf("the empty consumer queue has collected %d of 2 messages", n)
	}
	for _, m := range c.machines {
		t.Log(c.run(m, "/opt/activemq/bin/quorate import /opt/activemq/old/data --to tcp://"+master.openWire))
	}
	if n := len(client.Drain(&wire.ConsumerInfo{Destination: orders}, nil)); n != 0 {
		t.Errorf("importing each replica again has added %d messages", n)
	}
	client.Close()
	master.kill(t)
	// The killed process can still accept connections for a moment after its /proc command line has
	// become empty.
	eventually(t, "another master", func() bool { return c.master() != master })
}

// followManual runs the numbered steps of docs/importing.md and returns the output of the last
// step.
func (c *cluster) followManual() (out string) {
	page, err := os.ReadFile("../../docs/importing.md")
	check(c.t, err)
	steps := regexp.MustCompile(`(?m)^### \d\. (.*)\n((?:[^#\n].*\n|\n)*)`).FindAllStringSubmatch(string(page), -1)
	if len(steps) != 5 {
		c.t.Fatalf("the page has %d steps", len(steps))
	}
	for i, step := range steps {
		commands := strings.Join(regexp.MustCompile(`(?m)^ {4}.*$`).FindAllString(step[2], -1), "\n")
		switch i {
		case 0:
			commands += " || true" // ActiveMQ's script fails for a broker that has crashed
		case 2:
			commands += ` >/opt/activemq/start.log || grep 'the node is running' /opt/activemq/start.log` // as the page says
		}
		for _, m := range c.machines {
			if strings.HasSuffix(step[1], "every machine") || strings.HasSuffix(step[1], m.name) {
				out = c.run(m, commands)
			}
		}
	}
	return out
}

// subscribers connects an MQTT and an AMQP client with durable subscriptions, and receives n messages with each.
func subscribers(t *testing.T, m *machine, n int) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	received := make(chan []byte, 100)
	device := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://" + m.mqtt).SetClientID("device").SetCleanSession(false).
		SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { received <- m.Payload() }))
	wait := func(token mqtt.Token) {
		token.Wait()
		check(t, token.Error())
	}
	wait(device.Connect())
	defer device.Disconnect(1000)
	if n == 0 {
		wait(device.Subscribe("sensors/#", 1, nil))
	}
	conn, err := amqp.Dial(ctx, "amqp://"+m.amqp, &amqp.ConnOptions{ContainerID: "container", SASLType: amqp.SASLTypeAnonymous()})
	check(t, err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	check(t, err)
	link, err := session.NewReceiver(ctx, "topic://sensors.a", &amqp.ReceiverOptions{Name: "audit", SourceDurability: amqp.DurabilityUnsettledState, SourceExpiryPolicy: amqp.ExpiryPolicyNever})
	check(t, err)
	for i := range n {
		got, err := link.Receive(ctx, nil)
		check(t, err)
		check(t, link.AcceptMessage(ctx, got))
		select {
		case payload := <-received:
			if want := oldstore.Body(i); string(payload) != want || got.Value != want {
				t.Errorf("message %d: MQTT has %.20q, and AMQP %.20q", i, payload, got.Value)
			}
		case <-ctx.Done():
			t.Fatalf("MQTT has received %d of %d messages", i, n)
		}
	}
}
