package proc

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// Setup configures a cluster.
type Setup struct {
	Nodes    int
	Zk       string // ZooKeeper connect string; if empty, the nodes elect a master without ZooKeeper
	Replicas int    // defaults to Nodes; additional nodes are spare nodes and are not listed as peers
	Hosts    []Host // one per node; defaults to loopback
	Extra    string // additional attributes of <replicatedLevelDB>
	Broker   string // additional attributes of <broker>
	Elements string // additional elements in <broker>
	Lab      bool   // run lab nodes, which support Disk, Clock and PowerCut
	Retain   bool   // make lab nodes retain log segments at any message rate
	OpenWire bool   // add an OpenWire connector to each node
	AMQP     bool   // add an AMQP connector to each node
	MQTT     bool   // add an MQTT connector to each node
	Secure   bool   // use certificates for replication; TEST_CERTIFICATES enables this for all clusters

	// NoApprovals leaves it to the test to approve new keys. Otherwise a node that the members refuse is approved.
	NoApprovals bool

	// AllClients makes every node accept clients. It sets clients="all", a securityToken, and a
	// drainDelay of 0. An attribute that Extra contains is not set again.
	AllClients bool

	// LongTimeouts keeps a busy machine from causing elections; see package liveness. The nodes still
	// detect a killed or stopped node at once. They run the lab binary, with the real disk and clock
	// unless Lab is set. A binary named by Node.Binary or QUORATE_BINARY keeps its default timeouts.
	LongTimeouts bool
}

// A Host is the real or simulated machine on which a node runs.
type Host struct {
	IP     string
	Prefix []string // command prefix that runs a program on the host
}

// A Cluster is a set of nodes that are configured to replicate with each other.
type Cluster struct {
	T     testing.TB
	Nodes []*Node
	Zk    string
	setup Setup
}

// New writes a configuration file for each node. It does not start the nodes.
func New(t testing.TB, s Setup) *Cluster {
	t.Helper()
	if s.Replicas == 0 {
		s.Replicas = s.Nodes
	}
	ports, err := Ports(2 * s.Nodes)
	if err != nil {
		t.Fatal(err)
	}
	s.Secure = s.Secure || os.Getenv("TEST_CERTIFICATES") != ""
	c := &Cluster{T: t, Zk: s.Zk, setup: s}
	root := t.TempDir()
	for i := range s.Nodes {
		host := Host{IP: "127.0.0.1"}
		if s.Hosts != nil {
			host = s.Hosts[i]
		}
		n := &Node{
			Name:   fmt.Sprintf("n%d", i+1),
			Dir:    filepath.Join(root, fmt.Sprintf("n%d", i+1)),
			Stomp:  fmt.Sprintf("%s:%d", host.IP, ports[2*i]),
			Link:   fmt.Sprintf("%s:%d", host.IP, ports[2*i+1]),
			Prefix: host.Prefix, Lab: s.Lab, Retain: s.Retain, LongTimeouts: s.LongTimeouts,
		}
		if s.OpenWire {
			port, err := Ports(1)
			if err != nil {
				t.Fatal(err)
			}
			n.OpenWire = fmt.Sprintf("%s:%d", host.IP, port[0])
		}
		if s.AMQP {
			port, err := Ports(1)
			if err != nil {
				t.Fatal(err)
			}
			n.AMQP = fmt.Sprintf("%s:%d", host.IP, port[0])
		}
		if s.MQTT {
			port, err := Ports(1)
			if err != nil {
				t.Fatal(err)
			}
			n.MQTT = fmt.Sprintf("%s:%d", host.IP, port[0])
		}
		c.Nodes = append(c.Nodes, n)
	}
	for _, n := range c.Nodes {
		if !s.NoApprovals {
			n.approvers = slices.Clone(c.Nodes)
		}
	}
	if s.Secure {
		c.writeCertificates()
	}
	c.Configure(c.Nodes[:min(s.Replicas, s.Nodes)]...)
	Cleanup(t, c.Nodes)
	return c
}

// writeCertificates writes a certificate for each node next to the node's configuration file.
func (c *Cluster) writeCertificates() {
	c.T.Helper()
	root := ca.New(c.T, "root")
	for _, n := range c.Nodes {
		host, _, _ := net.SplitHostPort(n.Link)
		cert := root.Issue(c.T, n.Name, func(c *x509.Certificate) {
			c.IPAddresses, c.NotAfter = []net.IP{net.ParseIP(host)}, c.NotAfter.AddDate(1, 0, 0)
		})
		ca.File(c.T, filepath.Dir(n.Dir), n.Name+".pem", cert.PEM(c.T))
		ca.File(c.T, filepath.Dir(n.Dir), "trust.pem", ca.Certificates(root.Cert))
	}
}

// Configure rewrites every node's configuration with the given members as peers. A node reads the
// new configuration at its next start.
func (c *Cluster) Configure(members ...*Node) {
	c.T.Helper()
	var peers []string
	for _, n := range members {
		peers = append(peers, n.Link)
	}
	for _, n := range c.Nodes {
		if err := n.configure(c.setup, strings.Join(peers, ",")); err != nil {
			c.T.Fatal(err)
		}
	}
}

// configure writes the node's activemq.xml in the form of a typical replicated LevelDB
// installation.
func (n *Node) configure(s Setup, peers string) error {
	election := fmt.Sprintf("peers=%q", peers)
	if s.Zk != "" {
		election = fmt.Sprintf("zkAddress=%q zkPath=\"/activemq/leveldb-stores\"", s.Zk)
	}
	for _, attribute := range []string{`clients="all"`, `securityToken="test"`, `drainDelay="0"`} {
		if name, _, _ := strings.Cut(attribute, "="); s.AllClients && !strings.Contains(s.Extra, name+"=") {
			s.Extra += " " + attribute
		}
	}
	links, stores := "tcp", ""
	if s.Secure {
		links, stores = "ssl", fmt.Sprintf(`<sslContext><sslContext keyStore="%s.pem" trustStore="%s"/></sslContext>`, n.Dir, filepath.Join(filepath.Dir(n.Dir), "trust.pem"))
	}
	others := ""
	if n.OpenWire != "" {
		others = fmt.Sprintf(`<transportConnector name="openwire" uri="tcp://%s"/>`, n.OpenWire)
	}
	if n.AMQP != "" {
		others += fmt.Sprintf(`<transportConnector name="amqp" uri="amqp://%s"/>`, n.AMQP)
	}
	if n.MQTT != "" {
		others += fmt.Sprintf(`<transportConnector name="mqtt" uri="mqtt://%s"/>`, n.MQTT)
	}
	xml := fmt.Sprintf(`<beans xmlns="http://www.springframework.org/schema/beans">
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="ganinfo_mq" dataDirectory="%s" %s>
    %s%s
    <persistenceAdapter>
      <replicatedLevelDB directory="%s/leveldb" replicas="%d" bind="%s://%s" hostname="%s" %s %s/>
    </persistenceAdapter>
    <transportConnectors>
      <transportConnector name="stomp" uri="stomp://%s"/>
      %s
    </transportConnectors>
  </broker>
</beans>
`, n.Dir, s.Broker, stores, s.Elements, n.Dir, s.Replicas, links, n.Link, strings.Split(n.Link, ":")[0], election, s.Extra, n.Stomp, others)
	file := n.Dir + ".xml"
	n.Args = []string{"console", "--config", file}
	if err := os.MkdirAll(n.Dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(xml), 0o644)
}

// Start starts the given nodes, or all nodes if none is given.
func (c *Cluster) Start(nodes ...*Node) {
	c.T.Helper()
	if len(nodes) == 0 {
		nodes = c.Nodes
	}
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			c.T.Fatal(err)
		}
	}
}

// Addrs returns the STOMP addresses of all nodes.
func (c *Cluster) Addrs() []string {
	var a []string
	for _, n := range c.Nodes {
		a = append(a, n.Stomp)
	}
	return a
}

// AMQP returns the AMQP addresses of all nodes. It requires Setup.AMQP.
func (c *Cluster) AMQP() []string {
	var a []string
	for _, n := range c.Nodes {
		a = append(a, n.AMQP)
	}
	return a
}

// MQTT returns the MQTT addresses of all nodes. It requires Setup.MQTT.
func (c *Cluster) MQTT() []string {
	var a []string
	for _, n := range c.Nodes {
		a = append(a, n.MQTT)
	}
	return a
}

// OpenWire returns the OpenWire addresses of all nodes. It requires Setup.OpenWire.
func (c *Cluster) OpenWire() []string {
	var a []string
	for _, n := range c.Nodes {
		a = append(a, n.OpenWire)
	}
	return a
}

// Master waits until the master accepts clients and returns that node.
func (c *Cluster) Master(ctx context.Context) *Node {
	c.T.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		running := 0
		for _, n := range c.Nodes {
			if n.Running() {
				running++
				if n.Accepts() && (!c.setup.AllClients || n.isMaster(ctx)) {
					return n
				}
			}
		}
		if running == 0 {
			c.T.Fatal("no node is running")
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			c.T.Fatalf("no node accepts clients: %v", ctx.Err())
			return nil
		}
	}
}

// Others returns all nodes except n.
func (c *Cluster) Others(n *Node) []*Node {
	var others []*Node
	for _, o := range c.Nodes {
		if o != n {
			others = append(others, o)
		}
	}
	return others
}

// Attached waits until n logs, after mark, that it has caught up with the master.
func (c *Cluster) Attached(ctx context.Context, n *Node, mark int) {
	c.T.Helper()
	if _, err := n.Log.Wait(ctx, mark, "| Attached |"); err != nil {
		c.T.Fatalf("%s: %v", n.Name, err)
	}
}
