package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// tempLimit limits the disk space for non-persistent messages. Only the blockedProducer fault
// reaches the limit.
const tempLimit = 64 << 20

// otherName is the name of the other build in tables and charts.
var otherName = "Quorate, other build"

// quorate is a cluster of three nodes that elect a master without ZooKeeper.
type quorate struct {
	processes
	otherBuild bool // run the binary named by QUORATE_BENCH_BINARY
	route      route
	tls        bool        // the connectors require TLS
	flags      []string    // further flags of the nodes
	patient    bool        // OpenWire clients need not send keep-alives
	hosts      []proc.Host // nil for loopback
	dir        string
	listeners  map[protocol][]string // in the order of the nodes
	console    []string
	entry      int // index of the node that clients try first
	dialed     atomic.Uint32
	syscalls   []*syscallCounter // one per node; empty unless system calls are counted
}

// A route says to which nodes the clients connect.
type route int

const (
	toMaster     route = iota // only the master accepts clients, which is the default
	throughSlave              // every node accepts clients, and all connections go to one slave
	toAllNodes                // every node accepts clients, and the connections go to the nodes in turn
)

func (q *quorate) Name() string {
	name := "Quorate"
	if q.otherBuild {
		name = otherName
	}
	if q.tls {
		name += ", TLS"
	}
	return name + map[route]string{throughSlave: ", through a slave", toAllNodes: ", clients on all nodes"}[q.route]
}

// nodes returns q. Systems that embed quorate inherit the method.
func (q *quorate) nodes() *quorate { return q }

func (q *quorate) Start(dir string) error {
	bin, err := proc.Binary()
	if err != nil {
		return err
	}
	if q.otherBuild {
		if bin = os.Getenv("QUORATE_BENCH_BINARY"); bin == "" {
			return notInstalledError("set QUORATE_BENCH_BINARY to the path of the other build")
		}
	}
	q.dir = dir
	ports, err := proc.Ports(18)
	if err != nil {
		return err
	}
	clients, keepAlive := "", ""
	if q.route != toMaster {
		clients = ` clients="all"`
	}
	if q.patient {
		keepAlive = "?wireFormat.maxInactivityDuration=600000"
	}
	prefix, sslContext := "", ""
	if q.tls {
		keyStore := filepath.Join(dir, "node.pem")
		if err := writeKeyStore(keyStore); err != nil {
			return err
		}
		prefix, sslContext = tlsPrefix, fmt.Sprintf(`<sslContext><sslContext keyStore="%s"/></sslContext>`, keyStore)
	}
	if q.hosts == nil {
		q.hosts = slices.Repeat([]proc.Host{{IP: "127.0.0.1"}}, 3)
	}
	address := func(port int) string { return fmt.Sprintf("%s:%d", q.hosts[port%3].IP, ports[port]) }
	peers := address(0) + "," + address(1) + "," + address(2)
	q.listeners = map[protocol][]string{}
	for i := range 3 {
		d := filepath.Join(dir, fmt.Sprintf("n%d", i))
		if err := os.MkdirAll(d, 0o755); err != nil {
			return err
		}
		q.console = append(q.console, fmt.Sprintf("127.0.0.1:%d", ports[3+i]))
		connectors := ""
		for k, c := range []struct {
			protocol protocol
			options  string
		}{{stomp, ""}, {openWire, keepAlive}, {mqtt311, ""}, {amqp10, "?wireFormat.idleTimeout=600000"}} {
			a := prefix + address(6+3*k+i)
			q.listeners[c.protocol] = append(q.listeners[c.protocol], a)
			connectors += fmt.Sprintf(`<transportConnector name="%s" uri="%s%s"/>`, c.protocol, c.protocol.uri(a), c.options)
		}
		xml := fmt.Sprintf(`<broker xmlns="http://activemq.apache.org/schema/core" brokerName="bench" dataDirectory="%s">
  <persistenceAdapter><replicatedLevelDB directory="%s/store" replicas="3" bind="tcp://%s" hostname="%s" sync="quorum_disk" peers="%s"%s/></persistenceAdapter>
  <systemUsage><systemUsage><tempUsage><tempUsage limit="%d"/></tempUsage></systemUsage></systemUsage>
  %s<transportConnectors>%s</transportConnectors>
</broker>`, d, d, address(i), q.hosts[i].IP, peers, clients, tempLimit, sslContext, connectors)
		if err := os.WriteFile(d+".xml", []byte(xml), 0o644); err != nil {
			return err
		}
		argv := append(slices.Clone(q.hosts[i].Prefix), bin, "console", "--config", d+".xml", "--console", q.console[i])
		if err := q.start(d+".log", proc.ConsoleLogin, append(argv, q.flags...)...); err != nil {
			return err
		}
	}
	master, err := q.masterIndex()
	if err != nil {
		return err
	}
	if q.entry = master; q.route == throughSlave {
		q.entry = (master + 1) % 3
	}
	if err := q.awaitAllNodes(); err != nil {
		return err
	}
	q.syscalls = countSyscalls(q.Pids())
	return nil
}

func (q *quorate) Stop() {
	closeAll(q.syscalls)
	q.syscalls = nil
	q.processes.Stop()
}

// electionTimeout is how long the benchmark waits for a master.
const electionTimeout = 20 * time.Second

// awaitAllNodes waits until every node is ready. Two nodes can found the cluster, and are faster until the third has joined.
func (q *quorate) awaitAllNodes() error {
	deadline := time.Now().Add(electionTimeout)
	for _, node := range q.console {
		for ; !probe(node, "/readyz"); <-time.After(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				return fmt.Errorf("the node at %s is not ready", node)
			}
		}
	}
	return nil
}

// masterIndex waits for a master, and returns its index.
func (q *quorate) masterIndex() (int, error) {
	for deadline := time.Now().Add(electionTimeout); time.Now().Before(deadline); <-time.After(10 * time.Millisecond) {
		for i := range q.console {
			if q.serves(i) {
				return i, nil
			}
		}
	}
	return 0, errors.New("no master")
}

// serves reports whether node i is the serving master.
func (q *quorate) serves(i int) bool {
	if q.route != toMaster { // an open port does not identify the master
		return isMaster(q.console[i])
	}
	c, err := dialStomp(q.listeners[stomp][i], "")
	if err == nil {
		c.Close()
	}
	return err == nil
}

func (q *quorate) addresses(p protocol) []string {
	all := q.listeners[p]
	switch q.route {
	case throughSlave:
		return all[q.entry : q.entry+1]
	case toAllNodes:
		i := int(q.dialed.Add(1)) % len(all)
		return all[i : i+1]
	}
	return slices.Concat(all[q.entry:], all[:q.entry])
}

// dialMaster connects to the master, directly or by the cluster's route.
func (q *quorate) dialMaster(login string) (*stompConn, error) {
	deadline := time.Now().Add(electionTimeout)
	addresses := q.addresses(stomp)
	for time.Now().Before(deadline) {
		for _, a := range addresses {
			if c, err := dialStomp(a, login); err == nil {
				return c, nil
			}
		}
		<-time.After(10 * time.Millisecond)
	}
	return nil, errors.New("no master")
}

func (q *quorate) Producer(to []destination, window, size int) (producer, error) {
	c, err := q.dialMaster("")
	if err != nil {
		return nil, err
	}
	return c.producer(to, "", window, size), nil
}

func (q *quorate) Consumer(queues []string, prefetch int) (consumer, error) {
	c, err := q.dialMaster("")
	if err != nil {
		return nil, err
	}
	return c, c.subscribe(queues, fmt.Sprintf("activemq.prefetchSize:%d\n", prefetch))
}

func (q *quorate) Subscriber(topic, name string, prefetch int) (consumer, error) {
	c, err := q.dialMaster("client-id:" + name + "\n")
	if err != nil {
		return nil, err
	}
	return c, c.subscribeDurable(topic, fmt.Sprintf("activemq.subscriptionName:%s\nactivemq.prefetchSize:%d\n", name, prefetch))
}

// Limited returns a producer of non-persistent messages for a queue without consumers. The producer
// soon reaches tempLimit.
func (q *quorate) Limited(name string, size int, persistent bool) (producer, error) {
	c, err := q.dialMaster("")
	if err != nil {
		return nil, err
	}
	c.producer([]destination{queue(name)}, "", 100, size)
	if !persistent {
		c.sendHeaders[0] = bytes.Replace(c.sendHeaders[0], []byte("persistent:true\n"), []byte("persistent:false\n"), 1)
	}
	return c, nil
}

func (q *quorate) Transactional() (*client.Client, error) {
	return dialClient(stomp, q.addresses(stomp), client.Options{})
}
