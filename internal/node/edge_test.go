package node

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	paho "github.com/eclipse/paho.mqtt.golang"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/security/access"
)

// Clients of every protocol exchange messages through the two slaves. The node that holds a
// connection checks and audits its login, and the master shows that node.
func TestEveryProtocolThroughSlaves(t *testing.T) {
	t.Parallel()
	all := startEdges(t, map[string]string{"clients": "all"}, "all", "all", "all")
	in, out := all[1], all[2]
	in.expectElections(0)
	ctx, cancel := context.WithTimeout(t.Context(), pollTimeout)
	defer cancel()

	expect := out.dial("stomp").subscribe("/topic/news")
	device := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + in.address).SetClientID("device").SetUsername("ann").SetPassword("secret").
		SetAutoReconnect(false).SetConnectTimeout(pollTimeout))
	complete := func(token paho.Token) {
		t.Helper()
		if !token.WaitTimeout(pollTimeout) || token.Error() != nil {
			t.Fatalf("MQTT: %v", token.Error())
		}
	}
	complete(device.Connect())
	defer device.Disconnect(0)
	complete(device.Publish("news", 1, false, "mqtt"))
	expect("mqtt")
	atDevice := make(chan string, 4)
	complete(device.Subscribe("news", 1, func(_ paho.Client, m paho.Message) { atDevice <- string(m.Payload()) }))

	conn, err := amqp.Dial(ctx, "amqp://"+in.address, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("ann", "secret")})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	sender, err := session.NewSender(ctx, "topic://news", nil)
	if err == nil {
		err = sender.Send(ctx, amqp.NewMessage([]byte("amqp")), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	expect("amqp")
	eventually(t, "the MQTT client has received a message", func() bool { return len(atDevice) > 0 })
	if got := <-atDevice; got != "amqp" {
		t.Errorf("the MQTT client received %q", got)
	}
	in.dial("tcp").send("/topic/news", "openwire")
	expect("openwire")

	all[0].await("the master shows the node of each connection", func(st console.Status) bool {
		var list api.List[api.Connection]
		if err := all[0].admin.Ask(ctx, http.MethodGet, "/api/v1/connections", nil, &list); err != nil {
			return false
		}
		held := map[string]int{}
		for _, c := range list.Items {
			held[c.Node]++
		}
		return held[in.name] == 3 && held[out.name] == 1 && !slices.ContainsFunc(st.Members, func(m console.Member) bool { return m.Connections != held[m.MemberName] })
	})
	if c, err := client.Dial(ctx, "stomp://"+out.address, client.Options{Login: "ann", Passcode: "wrong", DialTimeout: pollTimeout}); err == nil {
		c.Close()
		t.Error("a slave accepted a wrong password")
	}
	out.await("the audit log has the refused login", func(console.Status) bool {
		text, _ := os.ReadFile(out.cfg.Audit.File) // the file may not exist yet
		return strings.Contains(string(text), "login refused")
	})
}

// A node in a minority keeps its clients for holdClients. It then closes them and its port, and
// opens the port again when it has a master.
func TestMinorityClosesClients(t *testing.T) {
	t.Parallel()
	const hold = 2 * time.Second
	all := startEdges(t, map[string]string{"hold-clients": hold.String()}, "all", "all", "all")
	alone := all[1]
	c := alone.dial("stomp")
	began := time.Now()
	c.send("/queue/a", "first") // the node still had a master after began
	all[2].crash()
	all[0].crash()
	c.awaitLoss()
	if held := time.Since(began); held < hold {
		t.Errorf("the client was closed after %v", held)
	}
	alone.awaitClosed(console.EdgeClosed)
	if log := alone.logged(); !strings.Contains(log, "Closing the client ports and connections") || !strings.Contains(log, "holdClients=2s") {
		t.Error("the log does not say why the clients were closed")
	}
	all[0].start()
	alone.awaitEdge(console.EdgeAccepting)
	alone.dial("stomp").send("/queue/a", "again")
}

// A node whose store has failed does not wait for holdClients.
func TestFailedNodeClosesClients(t *testing.T) {
	t.Parallel()
	slave := startEdges(t, nil, "all", "all", "all")[1]
	slave.expectElections(0)
	c := slave.dial("tcp")
	slave.fail(errors.New("the index is broken"))
	c.awaitLoss()
	slave.awaitClosed(console.EdgeClosed)
}

// A master with clients="master" serves the edges of the other nodes and its own port. Their
// clients survive the transfers to and from that master.
func TestMixedClientsSettings(t *testing.T) {
	t.Parallel()
	all := startEdges(t, nil, "master", "all", "all")
	i := slices.IndexFunc(all, func(m *edgeMember) bool { return m.edge.Load() == nil })
	if i == 0 {
		promote(all[1], all)
	}
	all[0], all[i] = all[i], all[0]
	plain := all[0]
	producer := all[1].dial("tcp")
	expect := all[2].dial("stomp").subscribe("/queue/a")
	promote(plain, all)
	direct := plain.dial("stomp")
	direct.send("/queue/a", "direct")
	producer.send("/queue/a", "relayed")
	expect("direct", "relayed")
	promote(all[2], all)
	direct.awaitLoss()
	producer.send("/queue/a", "later")
	expect("later")
	plain.await("its port is closed", func(console.Status) bool { return !plain.acceptsTCP() })
	if err := all[1].Drain(t.Context(), plain.name, false); err == nil || !strings.Contains(err.Error(), `does not run with clients="all"`) {
		t.Errorf("drain of a node without an edge: %v", err)
	}
}

// A node reports a client port that another program holds, and opens the port once it is free.
func TestEdgePortInUse(t *testing.T) {
	t.Parallel()
	m := startEdges(t, nil, "all")[0]
	m.crash()
	other, err := net.Listen("tcp", m.address)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	m.start()
	if st := m.await("it reports the port", func(st console.Status) bool { return st.Fault && strings.Contains(st.Reason, "in use") }); st.InService() {
		t.Error("the node is in service without its port")
	}
	other.Close()
	m.await("it is in service", func(st console.Status) bool { return st.InService() })
}

func TestExpectedEdges(t *testing.T) {
	holding := replica.Edge{Runs: true, Admitted: true}
	st := &replica.Status{MemberName: "own", Peers: []replica.PeerStatus{
		{MemberName: "holding", Up: true, Edge: holding},
		{MemberName: "silent", Up: true, Heard: timing.Timeout(edgeExpiry), Edge: holding},
		{MemberName: "down", Edge: holding},
		{MemberName: "closed", Up: true, Edge: replica.Edge{Runs: true}},
		{MemberName: "without an edge", Up: true},
	}}
	if got := expectedEdges(st, true); !slices.Equal(got, []string{"own", "holding"}) {
		t.Errorf("the master waits for %v", got)
	}
}

// The user is removed after the edge has resumed the connection, and before the new master serves.
func TestRevocationDuringPromotion(t *testing.T) {
	t.Parallel()
	var disk hangingDisk
	all := startEdgesIn(t, disk.world(), nil, "all", "all", "all")
	next, ann := all[1], all[2].dial("stomp")
	ann.subscribe("/queue/a")
	eventually(t, "the files are watched", func() bool { return next.reload.access.Load() != nil })
	files := next.reload.access.Load()
	files.mu.Lock() // a reload would bring the user back
	defer files.mu.Unlock()
	term := all[0].store.TermIndex()
	next.reload.promotion.Lock()
	proceed := sync.OnceFunc(next.reload.promotion.Unlock)
	defer proceed()
	transferred := make(chan error, 1)
	go func() { transferred <- all[0].Transfer(t.Context(), next.name) }()
	for _, n := range all { // an edge resumes only when its own log has the record
		eventually(t, "the term record is applied", func() bool { return n.store.TermIndex() > term })
	}
	release := disk.hang(t)
	proceed()
	eventually(t, "the consumer is resumed", func() bool {
		r, _ := next.relayMaster()
		return r != nil && slices.ContainsFunc(r.broker.Destinations(), func(d master.DestinationStats) bool { return d.Consumers > 0 })
	})
	next.applyGuard(&access.Guard{Login: access.NewUsers()})
	release()
	if err := <-transferred; err != nil {
		t.Fatal(err)
	}
	ann.awaitLoss()
}

func TestEdgeAwaitsTheSuccessorOfATransfer(t *testing.T) {
	t.Parallel()
	all := startEdges(t, map[string]string{"hold-clients": "1h"}, "all", "all", "all")
	next, slave := all[1], all[2]
	slave.dial("stomp").subscribe("/topic/a")
	next.reload.promotion.Lock()
	proceed := sync.OnceFunc(next.reload.promotion.Unlock)
	defer proceed()
	if err := all[0].Transfer(t.Context(), next.name); err != nil {
		t.Fatal(err)
	}
	e := slave.edge.Load()
	eventually(t, "the slave awaits the successor", func() bool {
		st := slave.replica.Status()
		return e.awaitsSuccessor(&st)
	})
	if e.awaitsSuccessor(new(replica.Status)) {
		t.Error("the slave waits although no node leads")
	}
	proceed()
	eventually(t, "the transfer has ended", func() bool { return !e.relay.InTransfer() })
}

// An edge may write for one second after its last ping. Its messages must not be delivered elsewhere until then.
func TestNewMasterWaitsForTheLeaseOfAPausedEdge(t *testing.T) {
	paused := replica.PeerStatus{MemberName: "paused", Up: true, Heard: timing.Timeout(time.Second), Edge: replica.Edge{Runs: true, Admitted: true}}
	if got := expectedEdges(&replica.Status{Peers: []replica.PeerStatus{paused}}, false); len(got) != 1 {
		t.Errorf("the master waits for %q", got)
	}
}
