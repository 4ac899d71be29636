package released

import (
	"encoding/hex"
	"net"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// An openWireClient has one producer. The deliveries of all its consumers share one channel.
type openWireClient struct {
	*peer.Peer
	s          *scene
	sent       int64
	deliveries chan *wire.MessageDispatch
}

func (s *scene) openWire() *openWireClient { return s.openWireAs(wire.ConnectionInfo{}) }

func (s *scene) openWireAs(login wire.ConnectionInfo) *openWireClient {
	s.Helper()
	c := &openWireClient{s: s, deliveries: make(chan *wire.MessageDispatch, 100)}
	handle := func(d wire.Data) {
		if d, ok := d.(*wire.MessageDispatch); ok {
			c.deliveries <- d
		}
	}
	const unlimited = -1 // a slow node is not a dead one
	c.Peer = must(peer.Open(s.ctx, must(net.Dial("tcp", s.node.OpenWire))(s), peer.Options{Login: login, Handle: handle, Inactivity: unlimited}))(s)
	s.Cleanup(c.Close)
	ok(s, c.Ask(s.ctx, &wire.ProducerInfo{ProducerID: c.Producer(1)}))
	return c
}

func queueNamed(name string) *wire.Destination {
	return &wire.Destination{Kind: wire.TypeQueue, Name: name}
}

func (c *openWireClient) send(m *wire.Message) {
	c.s.Helper()
	c.sent++
	m.ProducerID, m.Priority = c.Producer(1), 4
	m.MessageID = &wire.MessageID{ProducerID: m.ProducerID, ProducerSequenceID: c.sent}
	ok(c.s, c.Ask(c.s.ctx, m))
}

func (c *openWireClient) subscribe(queue string) {
	c.s.Helper()
	ok(c.s, c.Ask(c.s.ctx, &wire.ConsumerInfo{ConsumerID: c.Consumer(1), Destination: queueNamed(queue), PrefetchSize: 10}))
}

func (c *openWireClient) next() *wire.MessageDispatch {
	c.s.Helper()
	select {
	case d := <-c.deliveries:
		return d
	case <-c.s.ctx.Done():
		c.s.Fatal("no message was delivered")
		return nil
	}
}

func (c *openWireClient) xid(name string) *wire.XATransactionID {
	return &wire.XATransactionID{FormatID: 1, GlobalTransactionID: c.s.name(name), BranchQualifier: "b"}
}

func (c *openWireClient) step(name string, step wire.TransactionStep) error {
	return c.Ask(c.s.ctx, &wire.TransactionInfo{ConnectionID: c.ID(), TransactionID: c.xid(name), Step: step})
}

// prepare prepares a branch that acknowledges the next message of the consumer and sends one to xa.out.
func (c *openWireClient) prepare(name string) {
	c.s.Helper()
	ok(c.s, c.step(name, wire.Begin))
	d := c.next()
	ok(c.s, c.Ask(c.s.ctx, &wire.MessageAck{ConsumerID: d.ConsumerID, Destination: d.Destination, AckType: wire.AckIndividual,
		FirstMessageID: d.Message.MessageID, LastMessageID: d.Message.MessageID, MessageCount: 1, TransactionID: c.xid(name)}))
	c.send(&wire.Message{Kind: wire.TypeBytesMessage, Destination: queueNamed(c.s.name("xa.out")), Persistent: true,
		Content: []byte(name), TransactionID: c.xid(name)})
	ok(c.s, c.step(name, wire.End))
	ok(c.s, c.step(name, wire.Prepare))
}

func writeXA(s *scene) {
	branches := []string{"committed", "heuristic commit", "heuristic rollback", "to commit", "to roll back"}
	s.stomp().sendAll(s.queue("xa.in"), branches...)
	c := s.openWire()
	c.subscribe(s.name("xa.in"))
	for _, name := range branches {
		c.prepare(name)
	}
	ok(s, c.step("committed", wire.CommitTwoPhase))
	c.Close()
	for _, tx := range list[struct{ Name string }](s, "transaction", "list") {
		for _, decision := range []string{"commit", "rollback"} {
			if strings.Contains(tx.Name, hex.EncodeToString([]byte(s.name("heuristic "+decision)))) {
				s.operator("transaction", decision, tx.Name)
			}
		}
	}
}

func checkXA(s *scene) {
	c, observer := s.openWire(), s.stomp()
	answer := must(c.Answer(s.ctx, &wire.TransactionInfo{ConnectionID: c.ID(), Step: wire.Recover}))(s)
	var recovered []string
	for _, id := range answer.(*wire.DataArrayResponse).Data {
		if name, own := strings.CutPrefix(id.(*wire.XATransactionID).GlobalTransactionID, s.name("")); own {
			recovered = append(recovered, name)
		}
	}
	slices.Sort(recovered)
	s.equal("recovered branches", recovered, []string{"heuristic commit", "heuristic rollback", "to commit", "to roll back"})

	// The prepared branches lock their messages, so a consumer gets the new message next.
	observer.send(s.queue("xa.in"), "new")
	in := observer.subscribe(s.queue("xa.in"))
	observer.consume(in, "heuristic rollback", "new")
	observer.drain(s.queue("xa.out"), "committed", "heuristic commit")

	const heuristicRollback, heuristicCommit = "xaErrorCode:6", "xaErrorCode:7" // XA_HEURRB and XA_HEURCOM
	if err := c.step("heuristic rollback", wire.CommitTwoPhase); err == nil || !strings.Contains(err.Error(), heuristicRollback) {
		s.Errorf("commit after a heuristic rollback: got %v, want %s", err, heuristicRollback)
	}
	if err := c.step("heuristic commit", wire.Rollback); err == nil || !strings.Contains(err.Error(), heuristicCommit) {
		s.Errorf("rollback after a heuristic commit: got %v, want %s", err, heuristicCommit)
	}
	ok(s, c.step("to commit", wire.CommitTwoPhase))
	ok(s, c.step("to roll back", wire.Rollback))
	observer.consume(in, "to roll back")
	observer.holds(s.queue("xa.in"))
	observer.drain(s.queue("xa.out"), "to commit")
}
