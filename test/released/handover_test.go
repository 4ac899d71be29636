package released

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/codec/mqtt"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// inHandover is the directory of an archive that has the store and the backup with a handover
// record. Only a cluster writes that record, so this store is separate from the other features.
const inHandover = "handover"

// recordHandover kills a master after it has written its handover record, and before a successor
// can import the record. The release then turns the master's store into that of a single node.
func recordHandover(t *testing.T, release, binary, dir string) {
	n, ctx := newCluster(t, release, binary, setupFor(release, binary, 3)), deadline(t)
	n.cluster.Start()
	n.awaitMembers(t)
	slaves := n.cluster.Others(n.Node)
	writeHandover(n.scene(t, inHandover))

	ok(t, slaves[0].Pause()) // the master waits five seconds for this successor
	transfer := exec.CommandContext(ctx, binary, "cluster", "transfer", slaves[0].Link, "--data", n.Dir)
	ok(t, transfer.Start())
	for !n.hasLogged(t, "non-persistent 2") {
		ok(t, ctx.Err())
	}
	for _, member := range append(slaves, n.Node) {
		ok(t, member.Kill())
	}
	_ = transfer.Wait() // fails, because the master was killed

	n.command(t, "cluster", "recover", "--yes", n.store())
	n.command(t, "backup", filepath.Join(dir, "backup"), "--store", n.store())
	n.save(t, dir)
}

// hasLogged reports whether a log segment of the node contains the text.
func (n *node) hasLogged(t *testing.T, text string) bool {
	return slices.ContainsFunc(must(filepath.Glob(filepath.Join(n.store(), "log", "*.wal")))(t), func(path string) bool {
		return bytes.Contains(must(os.ReadFile(path))(t), []byte(text))
	})
}

// resumable connects the client that owns a temporary queue and a non-durable subscription.
func resumable(s *scene, reconnect bool) (c *openWireClient, temporary, topic *wire.Destination) {
	c = s.openWireAs(wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "ID:owner"}, ClientID: "owner", FaultTolerant: true, FailoverReconnect: reconnect})
	temporary = &wire.Destination{Kind: wire.TypeTempQueue, Name: "ID:owner:1"}
	topic = &wire.Destination{Kind: wire.TypeTopic, Name: s.name("topic")}
	ok(s, c.Ask(s.ctx, &wire.DestinationInfo{ConnectionID: c.ID(), Destination: temporary}))
	ok(s, c.Ask(s.ctx, &wire.ConsumerInfo{ConsumerID: c.Consumer(1), Destination: topic, PrefetchSize: 10}))
	return c, temporary, topic
}

// writeHandover creates each kind of state that a handover record holds.
func writeHandover(s *scene) {
	c := s.stomp()
	c.do("SEND", "non-persistent 1", "destination", s.queue("mixed"), "persistent", "false")
	c.send(s.queue("mixed"), "persistent")
	c.do("SEND", "non-persistent 2", "destination", s.queue("mixed"), "persistent", "false")
	c.leave()

	will := s.publication("will", "gone", 1, 0)
	will.Properties = (&mqtt.Properties{WillDelay: 24 * 60 * 60}).Set(mqtt.WillDelay)
	device := s.mqttAs(&mqtt.Connect{Version: mqtt.V5, ClientID: "device", Will: will})
	const withWill = 0x04 // [MQTT 5 §3.14.2.1]
	device.disconnect(withWill)

	owner, temporary, topic := resumable(s, false)
	owner.send(&wire.Message{Kind: wire.TypeBytesMessage, Destination: temporary, Content: []byte("reply")})
	owner.send(&wire.Message{Kind: wire.TypeBytesMessage, Destination: topic, Content: []byte("published")})
}

func checkHandover(t *testing.T, r recording) {
	r.checkStoreAndBackup(t, func(t *testing.T, n *node) {
		t.Run("import", func(t *testing.T) { checkImport(n.scene(t, inHandover)) })
	})
}

func checkImport(s *scene) {
	must(s.node.Log.Wait(s.ctx, 0, "Received the non-persistent messages of the previous master"))(s)
	owner, temporary, _ := resumable(s, true)
	s.equal("message of the subscription", string(owner.next().Message.Content), "published")
	ok(s, owner.Ask(s.ctx, &wire.ConsumerInfo{ConsumerID: owner.Consumer(2), Destination: temporary, PrefetchSize: 10}))
	s.equal("message of the temporary queue", string(owner.next().Message.Content), "reply")

	s.stomp().drain(s.queue("mixed"), "non-persistent 1", "persistent", "non-persistent 2")

	// [MQTT 5 §3.1.3.2.2] The end of the session ends the delay of the will.
	watcher := s.mqtt("watcher", mqtt.V5)
	watcher.subscribe("will", 1)
	s.mqttAs(&mqtt.Connect{Version: mqtt.V5, ClientID: "device", Clean: true})
	watcher.receive("gone")
}
