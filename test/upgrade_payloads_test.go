package test

import (
	"bytes"
	"compress/zlib"
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestUpgradePayloads checks that a cluster stores compressed messages and blob messages in their new
// form only when no node of an earlier version is left, and that a downgrade is possible after they are consumed.
func TestUpgradePayloads(t *testing.T) {
	earlier := os.Getenv("QUORATE_RELEASED")
	if earlier == "" || os.Getenv("QUORATE_RELEASED_COMMIT") != secondRelease {
		t.Skip("make suite NAME=upgrade runs this for version 0.2")
	}
	current, err := proc.Binary()
	if err != nil {
		t.Fatal(err)
	}
	ctx := timeout(t, 10*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, OpenWire: true})
	for _, n := range c.Nodes {
		n.Binary = earlier
		n.Fell = func(err error) { t.Errorf("%s exited unexpectedly: %v", n.Name, err) }
	}
	c.Start()
	p := payloads{t: t, ctx: ctx, c: c}
	p.sendCompressed("released")

	old := c.Master(ctx)
	for _, n := range c.Others(old) {
		replace(ctx, t, c, n, current)
	}
	replace(ctx, t, c, old, earlier) // an upgraded node becomes the master
	p.sendCompressed("mixed", "mixed.kept")
	p.wantBlobRefused()
	if err := old.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	p.sendCompressed("absent")
	p.wantBlobRefused()
	restart(ctx, c, old)
	p.makeMaster(old)
	p.wantText("mixed", false)
	p.wantText("absent", false)

	replace(ctx, t, c, old, current)
	if err := p.send(blobMessage("blob")); err != nil {
		t.Fatalf("all nodes are upgraded, and a blob message is refused: %v", err)
	}
	p.sendCompressed("upgraded")
	replace(ctx, t, c, c.Master(ctx), current) // the next master reads the messages from its store
	p.wantText("released", false)
	p.wantText("upgraded", true)
	p.wantBlob("blob")

	for _, n := range c.Nodes {
		replace(ctx, t, c, n, earlier)
	}
	p.wantText("mixed.kept", false)
}

const blobURL = "http://files.example/blob"

var payloadText = strings.Repeat("compressible ", 1000)

// payloads sends and receives single OpenWire messages at the master of a cluster.
type payloads struct {
	t   *testing.T
	ctx context.Context
	c   *proc.Cluster
}

func (p payloads) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// makeMaster makes a slave the master. The other slave misses a message, so it cannot win the election.
func (p payloads) makeMaster(n *proc.Node) {
	master := p.c.Master(p.ctx)
	lagging := slices.DeleteFunc(p.c.Others(master), func(o *proc.Node) bool { return o == n })[0]
	p.must(lagging.Stop(p.ctx))
	p.sendCompressed("missed")
	p.must(master.Stop(p.ctx))
	p.c.Start(lagging)
	if got := p.c.Master(p.ctx); got != n {
		p.t.Fatalf("%s is the master, want %s", got.Name, n.Name)
	}
	restart(p.ctx, p.c, master)
}

func (p payloads) connect(handle func(openwire.Data)) *peer.Peer {
	p.t.Helper()
	conn, err := new(net.Dialer).DialContext(p.ctx, "tcp", p.c.Master(p.ctx).OpenWire)
	p.must(err)
	client, err := peer.Open(p.ctx, conn, peer.Options{Handle: handle})
	p.must(err)
	return client
}

func queueNamed(name string) *openwire.Destination {
	return &openwire.Destination{Kind: openwire.TypeQueue, Name: name}
}

func blobMessage(queue string) *openwire.Message {
	return &openwire.Message{Kind: openwire.TypeBlobMessage, Destination: queueNamed(queue), Persistent: true, RemoteBlobURL: blobURL}
}

func (p payloads) send(m *openwire.Message) error {
	client := p.connect(nil)
	defer client.Close()
	m.ProducerID = client.Producer(1)
	m.MessageID = &openwire.MessageID{ProducerID: m.ProducerID, ProducerSequenceID: 1}
	return client.Ask(p.ctx, m)
}

func (p payloads) compressed() []byte {
	var b bytes.Buffer
	w := zlib.NewWriter(&b)
	_, err := w.Write(openwire.AppendText(nil, []byte(payloadText)))
	p.must(err)
	p.must(w.Close())
	return b.Bytes()
}

func (p payloads) sendCompressed(queues ...string) {
	p.t.Helper()
	for _, queue := range queues {
		p.must(p.send(&openwire.Message{Kind: openwire.TypeTextMessage, Destination: queueNamed(queue), Persistent: true, Compressed: true, Content: p.compressed()}))
	}
}

func (p payloads) wantBlob(queue string) {
	p.t.Helper()
	if m := p.receive(queue); m.Kind != openwire.TypeBlobMessage || m.RemoteBlobURL != blobURL {
		p.t.Errorf("the blob message arrives as %v with the URL %q", m.Kind, m.RemoteBlobURL)
	}
}

func (p payloads) wantBlobRefused() {
	p.t.Helper()
	if err := p.send(blobMessage("blob")); err == nil || !strings.Contains(err.Error(), "earlier version") {
		p.t.Errorf("a blob message in a mixed cluster: %v, want an error that names the earlier version", err)
	}
}

// receive consumes one message.
func (p payloads) receive(queue string) *openwire.Message {
	p.t.Helper()
	got := make(chan *openwire.Message, 1)
	client := p.connect(func(d openwire.Data) {
		if dispatch, ok := d.(*openwire.MessageDispatch); ok {
			got <- dispatch.Message
		}
	})
	defer client.Close()
	p.must(client.Ask(p.ctx, &openwire.ConsumerInfo{ConsumerID: client.Consumer(1), Destination: queueNamed(queue), PrefetchSize: 1}))
	select {
	case m := <-got:
		p.must(client.Ask(p.ctx, &openwire.MessageAck{ConsumerID: client.Consumer(1), Destination: m.Destination, AckType: openwire.AckIndividual, LastMessageID: m.MessageID, MessageCount: 1}))
		return m
	case <-p.ctx.Done():
		p.t.Fatalf("the message of %s does not arrive", queue)
		return nil
	}
}

func (p payloads) wantText(queue string, compressed bool) {
	p.t.Helper()
	want := openwire.AppendText(nil, []byte(payloadText))
	if compressed {
		want = p.compressed()
	}
	if m := p.receive(queue); m.Compressed != compressed || !bytes.Equal(m.Content, want) {
		p.t.Errorf("%s: %d bytes, compressed %v; want %d bytes, compressed %v", queue, len(m.Content), m.Compressed, len(want), compressed)
	}
}
