package disturb

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/proxy"
)

// A product is a column of the table.
type product struct {
	name     string // for the flag -systems
	title    string
	activeMQ bool
	nodes    int
}

var (
	activeMQ   = product{name: "activemq", title: "ActiveMQ " + latestActiveMQ, activeMQ: true, nodes: 1}
	oneNode    = product{name: "one", title: "one node", nodes: 1}
	threeNodes = product{name: "three", title: "three nodes", nodes: 3}
	products   = []product{activeMQ, oneNode, threeNodes}
)

// stockPolicy is the only policy in the activemq.xml that ActiveMQ ships.
const stockPolicy = `<destinationPolicy><policyMap><policyEntries><policyEntry topic=">"><pendingMessageLimitStrategy>
<constantPendingMessageLimitStrategy limit="1000"/></pendingMessageLimitStrategy></policyEntry></policyEntries></policyMap></destinationPolicy>`

// singleBroker is the configuration of ActiveMQ and of a single Quorate node. Each uses its default store.
const singleBroker = `<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="%s" dataDirectory="%s">
    %s
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://%s"/>
      <transportConnector name="amqp" uri="amqp://%s"/>
      <transportConnector name="mqtt" uri="mqtt://%s"/>
      <transportConnector name="stomp" uri="stomp://%s"/>
    </transportConnectors>
  </broker>
</beans>
`

// A system is a running product.
type system struct {
	product
	t     *testing.T
	nodes []*proc.Node
}

// addresses lists host:port of each node by protocol.
type addresses struct{ openWire, amqp, mqtt, stomp []string }

// startSystem starts a product with further elements in <broker>, and waits until it is complete.
func startSystem(ctx context.Context, t *testing.T, p product, name, elements string) *system {
	s := &system{product: p, t: t}
	if elements += stockPolicy; p.nodes == 1 {
		s.nodes = []*proc.Node{s.configureSingle(name, elements)}
	} else {
		s.nodes = proc.New(t, proc.Setup{Nodes: p.nodes, OpenWire: true, AMQP: true, MQTT: true, Elements: elements}).Nodes
	}
	for _, n := range s.nodes {
		n.Log = logTo(t, n.Name, nil)
		n.Fell = func(err error) { t.Errorf("%s has exited: %v", n.Name, err) }
		must(t, n.Start())
	}
	s.awaitComplete(ctx)
	return s
}

func (s *system) configureSingle(name, elements string) *proc.Node {
	ports, err := proc.Ports(4)
	must(s.t, err)
	local := func(i int) string { return fmt.Sprint("127.0.0.1:", ports[i]) }
	n := &proc.Node{Name: name, Dir: s.t.TempDir(), OpenWire: local(0), AMQP: local(1), MQTT: local(2), Stomp: local(3)}
	file := filepath.Join(n.Dir, "activemq.xml")
	must(s.t, os.WriteFile(file, fmt.Appendf(nil, singleBroker, name, n.Dir, elements, n.OpenWire, n.AMQP, n.MQTT, n.Stomp), 0o644))
	if s.activeMQ {
		n.Binary, n.Args = "java", slices.Concat(smallJVM, []string{"-Xmx512m", "-cp", classPath(s.t, latestActiveMQ, "stock"), "StockBroker", file})
		killAtEnd(s.t, n)
	} else {
		n.Args = []string{"console", "--config", file, "--console", "off"}
		proc.Cleanup(s.t, []*proc.Node{n})
	}
	return n
}

// startBridged starts a single broker of the same product, with a network connector to the given nodes.
func (s *system) startBridged(ctx context.Context, to []string) *system {
	far, scheme := oneNode, "static"
	if s.activeMQ {
		far = activeMQ
	}
	if len(to) > 1 {
		scheme = "masterslave"
	}
	return startSystem(ctx, s.t, far, "far", fmt.Sprintf(
		`<networkConnectors><networkConnector name="bridge" uri="%s:(%s)" duplex="true"/></networkConnectors>`, scheme, urls("tcp", to)))
}

func (s *system) addresses() addresses {
	return s.addressesThrough(func(address string) string { return address })
}

// behindProxies starts a proxy for each connector, and returns the addresses of the proxies.
func (s *system) behindProxies() (addresses, []*proxy.Proxy) {
	var proxies []*proxy.Proxy
	through := s.addressesThrough(func(address string) string {
		p := proxy.New(s.t, address)
		proxies = append(proxies, p)
		return p.Address
	})
	return through, proxies
}

func (s *system) addressesThrough(route func(address string) string) (a addresses) {
	for _, n := range s.nodes {
		a.openWire, a.amqp = append(a.openWire, route(n.OpenWire)), append(a.amqp, route(n.AMQP))
		a.mqtt, a.stomp = append(a.mqtt, route(n.MQTT)), append(a.stomp, route(n.Stomp))
	}
	return a
}

// master waits for the node that accepts clients.
func (s *system) master(ctx context.Context) *proc.Node {
	i := -1
	require(ctx, s.t, "a node accepts clients", func() bool {
		if !slices.ContainsFunc(s.nodes, (*proc.Node).Running) {
			s.t.Fatalf("no node is running:\n%s", s.nodes[0].Log.Tail(20))
		}
		i = slices.IndexFunc(s.nodes, (*proc.Node).Accepts)
		return i >= 0
	})
	return s.nodes[i]
}

// awaitComplete waits until there is a master, and every other node follows it.
func (s *system) awaitComplete(ctx context.Context) {
	if s.master(ctx); s.activeMQ {
		return
	}
	for _, n := range s.nodes {
		require(ctx, s.t, n.Name+" is ready", func() bool {
			status, err := n.Status(ctx)
			return err == nil && status.Ready
		})
	}
}

// stop ends a node as a service manager does.
func (s *system) stop(ctx context.Context, n *proc.Node) {
	err := n.Stop(ctx)
	if s.activeMQ && !n.Running() {
		return // a JVM exits with 143 after SIGTERM
	}
	must(s.t, err)
}
