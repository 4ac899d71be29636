package test

import (
	"bytes"
	"compress/zlib"
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// startMixed starts a cluster whose first node runs the last release.
func startMixed(ctx context.Context, t *testing.T, setup proc.Setup) (c *proc.Cluster, old, upgraded *proc.Node) {
	t.Helper()
	released := lastRelease(t)
	c = newClusterOf(t, currentBinary, setup)
	c.Nodes[0].Binary = released
	startComplete(ctx, t, c)
	return c, c.Nodes[0], c.Nodes[1]
}

// Each version serves clients under a master of the other version, and then takes over its messages.
func TestUpgradeMixedTransfers(t *testing.T) {
	ctx := timeout(t, 10*time.Minute)
	c, master, slave := startMixed(ctx, t, proc.Setup{Nodes: 3, OpenWire: true, AllClients: true})
	handOverTo(ctx, t, c, master)
	p := payloads{t: t, ctx: ctx, c: c}
	for range 2 {
		c.Accepting(ctx, c.Nodes...)
		p.must(send(slave.Stomp, "/queue/relayed", 0, 100, 10))
		p.sendCompressed("compressed")
		p.must(p.send(blobMessage("blob")))
		p.must(p.send(&openwire.Message{Kind: openwire.TypeTextMessage, Destination: queueNamed("non-persistent"), Content: openwire.AppendText(nil, []byte(payloadText))}))

		handOverTo(ctx, t, c, slave)
		master, slave = slave, master
		c.Accepting(ctx, c.Nodes...)
		p.must(receive(slave.Stomp, "/queue/relayed", 0, 100))
		p.wantText("compressed", true)
		p.wantBlob("blob")
		p.wantText("non-persistent", false)
	}
}

// A node of the last release installs a snapshot whose index files the current version has written, and serves from it.
func TestUpgradeMixedSnapshot(t *testing.T) {
	ctx := timeout(t, 10*time.Minute)
	c, old, upgraded := startMixed(ctx, t, proc.Setup{Nodes: 3})
	handOverTo(ctx, t, c, upgraded)
	stored := fillStore(ctx, t, c)
	writeIndexes(ctx, t, c)
	b := &bursts{t: t, ctx: ctx, c: c}
	kill(t, old)
	b.wipe(old)
	mark := old.Log.Mark()
	b.rejoinBySnapshot(old)
	if old.Log.Find(mark, ".sst") == "" {
		t.Error("the snapshot has no index file")
	}
	handOverTo(ctx, t, c, old)
	stored.check(ctx, t, c)
	writeIndexes(ctx, t, c)
}

// Each version opens the segments that the other version has retained.
func TestUpgradeMixedRetainedLog(t *testing.T) {
	ctx := timeout(t, 10*time.Minute)
	c, old, upgraded := startMixed(ctx, t, proc.Setup{Nodes: 3, Extra: burstSizes})
	b := &bursts{t: t, ctx: ctx, c: c}
	released := old.Binary
	lab, err := proc.LabBinary()
	b.must(err)
	keepRetained(upgraded)
	replace(ctx, t, c, upgraded, lab)
	for _, step := range []struct {
		node   *proc.Node
		send   func(...*proc.Node)
		binary string
	}{{upgraded, b.sendRetained, released}, {old, b.sendUntilRetained, currentBinary}} {
		b.sent = 0
		step.send(step.node)
		b.must(step.node.Stop(ctx))
		// The check precedes the restart, because the released node releases segments until it knows the other members' versions.
		if len(segmentFiles(t, storeOf(step.node))) == 0 {
			t.Fatalf("%s has stopped without retained segments", step.node.Name)
		}
		c.Master(ctx)
		step.node.Binary = step.binary
		restart(ctx, c, step.node)
		handOverTo(ctx, t, c, step.node)
		b.drain(b.sent)
		b.awaitNoneRetained(c.Nodes...)
	}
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

func (p payloads) sendCompressed(queue string) {
	p.t.Helper()
	p.must(p.send(&openwire.Message{Kind: openwire.TypeTextMessage, Destination: queueNamed(queue), Persistent: true, Compressed: true, Content: p.compressed()}))
}

func (p payloads) wantBlob(queue string) {
	p.t.Helper()
	if m := p.receive(queue); m.Kind != openwire.TypeBlobMessage || m.RemoteBlobURL != blobURL {
		p.t.Errorf("the blob message arrives as %v with the URL %q", m.Kind, m.RemoteBlobURL)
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
