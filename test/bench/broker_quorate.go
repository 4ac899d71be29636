package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/rig"
)

// tempLimit limits the disk space for non-persistent messages. Only the blockedProducer fault
// reaches the limit.
const tempLimit = 64 << 20

// quorate is a cluster of three nodes that elect a master without ZooKeeper.
type quorate struct {
	processes
	otherBuild   bool // run the binary named by QUORATE_BENCH_BINARY
	tls          bool // replication connections use TLS
	spread       bool // every node accepts clients, and the connections go to the nodes in turn
	dialed       atomic.Uint32
	allProtocols bool        // the nodes also have MQTT and AMQP connectors
	hosts        []proc.Host // nil for loopback
	dir          string
	stomp        []string

	openwire []string
	console  []string
	mqtt     []string
	amqp     []string
}

func (q *quorate) Name() string {
	if q.otherBuild {
		return "Quorate, other build"
	}
	if q.spread {
		return "Quorate, clients on all nodes"
	}
	if q.tls {
		return "Quorate, replication over TLS"
	}
	return "Quorate"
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
	links, stores := "tcp", ""
	if q.tls {
		links = "ssl"
		if stores, err = writeCertificate(dir); err != nil {
			return err
		}
	}
	clients := ""
	if q.spread {
		clients = ` clients="all" securityToken="bench"`
	}
	if q.hosts == nil {
		q.hosts = slices.Repeat([]proc.Host{{IP: "127.0.0.1"}}, 3)
	}
	address := func(port int) string { return fmt.Sprintf("%s:%d", q.hosts[port%3].IP, ports[port]) }
	peers := address(0) + "," + address(1) + "," + address(2)
	for i := range 3 {
		d := filepath.Join(dir, fmt.Sprintf("n%d", i))
		if err := os.MkdirAll(d, 0o755); err != nil {
			return err
		}
		q.stomp = append(q.stomp, address(3+i))
		q.console = append(q.console, fmt.Sprintf("127.0.0.1:%d", ports[9+i]))
		q.openwire = append(q.openwire, address(6+i))
		connectors := "" // optional, because an older build may not support these protocols
		if q.allProtocols {
			q.mqtt = append(q.mqtt, address(12+i))
			q.amqp = append(q.amqp, address(15+i))
			connectors = fmt.Sprintf(`<transportConnector name="mqtt" uri="mqtt://%s"/><transportConnector name="amqp" uri="amqp://%s?wireFormat.idleTimeout=600000"/>`, q.mqtt[i], q.amqp[i])
		}
		xml := fmt.Sprintf(`<broker xmlns="http://activemq.apache.org/schema/core" brokerName="bench" dataDirectory="%s">%s
  <persistenceAdapter><replicatedLevelDB directory="%s/store" replicas="3" bind="%s://%s" hostname="%s" sync="quorum_disk" peers="%s"%s/></persistenceAdapter>
  <systemUsage><systemUsage><tempUsage><tempUsage limit="%d"/></tempUsage></systemUsage></systemUsage>
  <transportConnectors><transportConnector name="stomp" uri="stomp://%s"/><transportConnector name="openwire" uri="tcp://%s?wireFormat.maxInactivityDuration=600000"/>%s</transportConnectors>
</broker>`, d, stores, d, links, address(i), q.hosts[i].IP, peers, clients, tempLimit, q.stomp[i], q.openwire[i], connectors)
		if err := os.WriteFile(d+".xml", []byte(xml), 0o644); err != nil {
			return err
		}
		argv := append(slices.Clone(q.hosts[i].Prefix), bin, "console", "--config", d+".xml")
		if !q.otherBuild { // an older build may not have this flag
			argv = append(argv, "--console", q.console[i])
		}
		if err := q.start(d+".log", proc.ConsoleLogin, argv...); err != nil {
			return err
		}
	}
	c, err := q.dialMaster("")
	if err == nil {
		c.Close()
	}
	return err
}

// writeCertificate writes one certificate for all nodes and returns the sslContext element that
// refers to it.
func writeCertificate(dir string) (element string, err error) {
	err = rig.Run(context.Background(), dir, io.Discard, func(t testing.TB) {
		root := ca.New(t, "root")
		element = fmt.Sprintf(`<sslContext><sslContext keyStore="%s" trustStore="%s"/></sslContext>`,
			ca.File(t, dir, "node.pem", root.Issue(t, "node").PEM(t)), ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert)))
	})
	return element, err
}

// candidates returns the STOMP addresses that the next connection tries.
func (q *quorate) candidates() []string {
	if !q.spread {
		return q.stomp
	}
	i := int(q.dialed.Add(1)) % len(q.stomp)
	return q.stomp[i : i+1]
}

// dialMaster connects to the node that accepts clients, or to the next node if all do.
func (q *quorate) dialMaster(login string) (*stompConn, error) {
	deadline := time.Now().Add(20 * time.Second)
	addresses := q.candidates()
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
func (q *quorate) Limited(name string, size int) (producer, error) {
	c, err := q.dialMaster("")
	if err != nil {
		return nil, err
	}
	c.producer([]destination{queue(name)}, "", 100, size)
	c.sendHeaders[0] = bytes.Replace(c.sendHeaders[0], []byte("persistent:true\n"), []byte("persistent:false\n"), 1)
	return c, nil
}

func (q *quorate) Transactional() (*client.Client, error) {
	return dialClient("stomp", q.candidates(), client.Options{})
}
