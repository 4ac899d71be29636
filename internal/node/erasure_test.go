package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/memdisk"
	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/residue"
	"github.com/quorate/quorate/internal/testkit/wire"
)

const (
	marker    = "alice-0815-secret"
	bystander = "a message that stays"
	erasure   = `{"destination": ">", "text": "` + marker + `"}`
)

const erasureConfig = `<beans><broker schedulerSupport="true"><destinationPolicy><policyMap><policyEntries>
	<policyEntry queue="poison" maximumRedeliveries="0"/><policyEntry queue="spilled" memoryLimit="64kb"/>
	</policyEntries></policyMap></destinationPolicy></broker></beans>`

// A sweptNode has its store on a disk in memory, which can lose power.
type sweptNode struct {
	*testNode
	disk *memdisk.FS
	off  *atomic.Bool // the disk fails all operations
}

// An erasureRig is a cluster with a standby node. The test moves the clock that they share.
type erasureRig struct {
	t       *testing.T
	ahead   atomic.Int64
	members []*sweptNode
	standby *sweptNode
}

func (r *erasureRig) run(flags map[string]string) *sweptNode {
	r.t.Helper()
	world := World{Now: func() time.Time { return time.Now().Add(time.Duration(r.ahead.Load())) }, sweepPoll: 20 * time.Millisecond}
	n := &sweptNode{testNode: newNode(r.t, world, config.Sources{
		File: ca.File(r.t, r.t.TempDir(), "activemq.xml", []byte(erasureConfig)), Flags: flags,
		Environ: append([]string{"QUORATE_FOLLOW_PASSWORD=admin"}, proc.ConsoleLogin...),
	})}
	n.startOn(memdisk.New())
	return n
}

func (n *sweptNode) startOn(fs *memdisk.FS) {
	off := new(atomic.Bool)
	n.disk, n.off = fs, off
	n.world.FS = fs.WithFaults(errorfs.InjectorFunc(func(errorfs.Op) error {
		if off.Load() {
			return syscall.EIO
		}
		return nil
	}))
	n.start()
}

// kill cuts the power of a node, and restarts it.
func (n *sweptNode) kill() {
	n.off.Store(true)
	image := n.disk.Cut(memdisk.Loss{})
	n.killed = true
	n.crash()
	n.killed = false
	n.startOn(image)
}

func newErasureRig(t *testing.T) *erasureRig {
	r, names := &erasureRig{t: t}, freeAddresses(t, 3)
	var consoles []string
	for _, name := range names {
		ports := freeAddresses(t, 3)
		consoles = append(consoles, "http://"+ports[0])
		r.members = append(r.members, r.run(peerFlags(t, name, names, map[string]string{"console": ports[0], "openwire": ports[1], "amqp": ports[2]})))
	}
	r.members = byRole(r.members)
	r.standby = r.run(map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0", "console": "off", "follow": strings.Join(consoles, ",")})
	r.standby.awaitReady()
	eventually(t, "the cluster can erase", func() bool { return r.members[0].store.Level() >= store.ErasureLevel })
	return r
}

func (r *erasureRig) must(errs ...error) {
	r.t.Helper()
	if err := errors.Join(errs...); err != nil {
		r.t.Fatal(err)
	}
}

// ask sends a request to the API of the first member, and returns the response.
func (r *erasureRig) ask(method, path, body string) (string, error) {
	var in any
	if body != "" {
		in = json.RawMessage(body)
	}
	var out json.RawMessage
	err := r.members[0].admin.Ask(r.t.Context(), method, "/api/v1"+path, in, &out)
	return string(out), err
}

func (r *erasureRig) post(path, body string) {
	r.t.Helper()
	_, err := r.ask(http.MethodPost, path, body)
	r.must(err)
}

// A markedClient sends messages with the marker in the body and in a property.
type markedClient struct {
	r    *erasureRig
	conn *wire.Conn
}

func (r *erasureRig) dial(n *sweptNode, protocol string) markedClient {
	r.t.Helper()
	dial := map[string]func(string, time.Duration, ...string) (*wire.Conn, error){"stomp": wire.Dial, "openwire": wire.DialOpenWire, "amqp": wire.DialAMQP}[protocol]
	conn, err := dial(n.sources.Flags[protocol], pollTimeout, "heart-beat", wire.NoHeartBeats)
	r.must(err)
	r.t.Cleanup(func() { conn.Close() })
	return markedClient{r, conn}
}

func (c markedClient) next(command string) *wire.Frame {
	c.r.t.Helper()
	c.r.must(c.conn.SetReadDeadline(time.Now().Add(pollTimeout)))
	f, err := c.conn.Read()
	if c.r.must(err); f.Command != command {
		c.r.t.Fatalf("got %s %v, want %s", f.Command, f.Headers, command)
	}
	return f
}

func (c markedClient) do(command, body string, headers ...string) {
	c.r.t.Helper()
	c.r.must(c.conn.Write(command, []byte(body), append(headers, "receipt", "1")...))
	c.next("RECEIPT")
}

// markedBodies has a small body, and one that is stored in parts.
var markedBodies = []string{marker, marker + strings.Repeat(".", store.PartSize) + marker}

func (c markedClient) send(to string, headers ...string) {
	c.r.t.Helper()
	for _, body := range markedBodies {
		c.do("SEND", body, append(headers, "destination", to, "persistent", "true", "customer", marker)...)
	}
}

// settle receives messages, and answers each with an ACK or a NACK.
func (c markedClient) settle(from string, n int, answer string, headers ...string) {
	c.r.t.Helper()
	c.r.must(c.conn.Write("SUBSCRIBE", nil, append(headers, "destination", from, "id", from, "ack", "client-individual")...))
	var acks []string
	for range n {
		acks = append(acks, c.next("MESSAGE").Headers["ack"])
	}
	for _, id := range acks {
		c.do(answer, "", "id", id)
	}
}

// sendByEachRoute sends marked messages to a queue, and to a topic with the same name. It returns their number in the queue.
func (r *erasureRig) sendByEachRoute(name string) int {
	master, queue := r.members[0], "/queue/"+name
	stomp, openWire := r.dial(master, "stomp"), r.dial(master, "openwire")
	routes := []func(){
		func() { stomp.send(queue) },
		func() { openWire.send(queue) },
		func() { r.dial(master, "amqp").send(queue) },
		func() {
			stomp.do("BEGIN", "", "transaction", name)
			stomp.send(queue, "transaction", name)
			stomp.do("COMMIT", "", "transaction", name)
		},
		func() {
			xid := wire.XAPrefix + name
			openWire.do("BEGIN", "", "transaction", xid)
			openWire.send(queue, "transaction", xid)
			openWire.do("PREPARE", "", "transaction", xid)
			openWire.do("COMMIT", "", "transaction", xid)
		},
		func() { stomp.send(queue, "AMQ_SCHEDULED_DELAY", "1") },
		func() {
			stomp.send("/queue/source")
			r.post("/queues/source/move", `{"all": true, "to": "queue://`+name+`"}`)
		},
	}
	for _, send := range routes {
		send()
	}
	for _, client := range []string{"a", "b"} {
		r.post("/subscriptions", fmt.Sprintf(`{"client": %q, "name": %q, "topic": %[2]q}`, client, name))
		r.post("/queues", fmt.Sprintf(`{"name": "Consumer.%s.VirtualTopic.%s"}`, client, name))
	}
	stomp.send("/topic/" + name)
	stomp.send("/topic/VirtualTopic." + name)
	r.publish(name, false)
	return len(routes) * len(markedBodies)
}

func (r *erasureRig) dialMQTT(n *sweptNode) *wire.MQTTConn {
	c, err := wire.DialMQTT(n.sources.Flags["mqtt"], pollTimeout, mqtt.Connect{ClientID: "mqtt", Clean: true, KeepAlive: uint16(pollTimeout / time.Second)})
	r.must(err)
	return c
}

func (r *erasureRig) publish(topic string, retain bool) {
	c := r.dialMQTT(r.members[0])
	defer c.Close()
	for _, body := range markedBodies {
		r.must(c.Write(&mqtt.Publish{QoS: 1, ID: 1, Topic: topic, Retain: retain, Payload: []byte(body)}))
		_, err := c.Read()
		r.must(err)
	}
}

// fill leaves marked messages in each state, between two messages that stay pending.
func (r *erasureRig) fill() {
	before := r.dial(r.members[0], "stomp")
	before.do("SEND", marker, "destination", "/queue/transferred", "persistent", "false", "customer", marker)
	r.must(before.conn.Close())
	promote(r.members[1], r.members) // passes the non-persistent message through the log
	r.awaitMaster(3)

	master := r.members[0]
	c := r.dial(master, "stomp")
	c.do("SEND", bystander, "destination", "/queue/pending", "persistent", "true")
	r.sendByEachRoute("pending")
	_, _, err := master.store.Digest() // writes the tables of one node
	r.must(err)

	c.settle("/queue/consumed", r.sendByEachRoute("consumed"), "ACK")
	c.settle("/queue/Consumer.a.VirtualTopic.consumed", len(markedBodies), "ACK")
	durable, err := wire.Dial(master.sources.Flags["stomp"], pollTimeout, "heart-beat", wire.NoHeartBeats, "client-id", "a")
	r.must(err)
	defer durable.Close()
	markedClient{r, durable}.settle("/topic/consumed", 2*len(markedBodies), "ACK", "activemq.subscriptionName", "consumed")

	c.send("/queue/poison")
	c.settle("/queue/poison", len(markedBodies), "NACK")
	c.send("/queue/later", "AMQ_SCHEDULED_DELAY", "864000000")
	c.send("/queue/purged")
	r.post("/queues/purged/purge", "")
	r.publish("retained", true)

	holder := r.dial(master, "openwire")
	holder.do("BEGIN", "", "transaction", wire.XAPrefix+"aborted")
	holder.send("/queue/pending", "transaction", wire.XAPrefix+"aborted")
	holder.do("PREPARE", "", "transaction", wire.XAPrefix+"aborted")
	holder.do("ABORT", "", "transaction", wire.XAPrefix+"aborted")
	holder.send("/queue/held")
	r.must(holder.conn.Write("SUBSCRIBE", nil, "destination", "/queue/held", "id", "1", "ack", "client-individual", "activemq.prefetchSize", "10"))
	for range markedBodies {
		holder.next("MESSAGE") // stays in flight
	}

	c.do("SEND", bystander, "destination", "/queue/spilled", "persistent", "false")
	for range 2 {
		c.do("SEND", markedBodies[1], "destination", "/queue/spilled", "persistent", "false", "customer", marker)
	}
	c.do("SEND", bystander, "destination", "/queue/spilled", "persistent", "false")
	eventually(r.t, "the spill has a marked message", func() bool {
		master.spill.Sweep(time.Now())                                                                    // writes its tables
		paths, _ := residue.Find(master.disk, filepath.Join(master.cfg.Store.Dir, disk.SpillDir), marker) // fails while a table is written
		return paths != nil
	})
	c.do("SEND", bystander, "destination", "/queue/pending", "persistent", "true")
	r.must(c.conn.Close())
}

// listings has a request for each kind of place that shows messages.
var listings = []string{
	"/queues/pending/messages", "/queues/consumed/consumed", "/queues/ActiveMQ.DLQ/messages",
	"/queues/spilled/messages", "/queues/transferred/messages", "/queues/held/messages",
	"/queues/Consumer.b.VirtualTopic.consumed/messages", "/queues/Consumer.a.VirtualTopic.consumed/consumed",
	"/subscription/messages?client=b&name=consumed", "/subscription/consumed?client=a&name=consumed", "/scheduled/messages", "/messages?queues=%3E",
}

// expectListed checks that each listing shows the marker, or that none does.
func (r *erasureRig) expectListed(want bool) {
	r.t.Helper()
	var entries struct{ Items []struct{ ID string } }
	bin, err := r.ask(http.MethodGet, "/bin", "")
	r.must(err, json.Unmarshal([]byte(bin), &entries))
	var found struct{ Found []any }
	preview, err := r.ask(http.MethodPost, "/preview/erasures", erasure)
	if r.must(err, json.Unmarshal([]byte(preview), &found)); (len(found.Found) > 0) != want {
		r.t.Errorf("the dry run finds %s", preview)
	}
	paths := slices.Clone(listings)
	for _, e := range entries.Items {
		paths = append(paths, fmt.Sprintf("/bin/%s/messages", e.ID))
	}
	if want && len(entries.Items) == 0 {
		r.t.Errorf("the bin is empty: %s", bin)
	}
	for _, path := range paths {
		var got string
		if !poll(r.t, func() bool {
			got, err = r.ask(http.MethodGet, path, "")
			return !want || strings.Contains(got, marker)
		}) || !want && strings.Contains(got, marker) {
			r.t.Errorf("%s shows the marker: %v, want %v; %.300s, %v", path, !want, want, got, err)
		}
	}
}

func (r *erasureRig) erase() error {
	_, err := r.ask(http.MethodPost, "/erasures", erasure)
	return err
}

func (r *erasureRig) awaitApplied(nodes ...*sweptNode) {
	last := r.members[0].Status().Position
	for _, n := range nodes {
		n.await("it has the master's entries", func(st console.Status) bool { return st.Applied >= last })
	}
}

// expectGone lets an hour pass, and waits until the marker is in no file of the nodes.
func (r *erasureRig) expectGone(nodes ...*sweptNode) {
	r.t.Helper()
	const untilSweep = 5 * time.Minute
	r.awaitApplied(nodes...)
	r.ahead.Add(int64(untilSweep))
	begun := fmt.Sprintf(`{"erasure":%d,`, r.members[0].store.LastErasure())
	for _, n := range nodes {
		eventually(r.t, "a sweep has begun on "+n.name, func() bool {
			paths, _ := residue.Find(n.disk, n.stateDir(), begun) // fails while a table is written
			return paths != nil
		})
	}
	r.ahead.Add(int64(time.Hour - untilSweep))
	for _, n := range nodes {
		n.awaitNoMarker()
	}
}

// search returns the files with the marker, in a copy of the disk that does not change meanwhile.
func (n *sweptNode) search() ([]string, error) {
	return residue.Find(n.disk.Kill(), n.cfg.DataDir, marker)
}

func (n *sweptNode) awaitNoMarker() {
	n.t.Helper()
	var paths []string
	var err error
	if !poll(n.t, func() bool {
		paths, err = n.search()
		return paths == nil && err == nil
	}) {
		n.t.Fatalf("%s has the marker in %q: %v", n.name, paths, err)
	}
	if paths, err = residue.Find(vfs.Default, n.cfg.DataDir, marker); paths != nil || err != nil || strings.Contains(n.logged(), marker) {
		n.t.Errorf("%s has the marker in its log or in %q: %v", n.name, paths, err)
	}
}

func TestErasureLeavesNoBytes(t *testing.T) {
	for name, erase := range map[string]func(*erasureRig){
		"undisturbed": func(r *erasureRig) { r.must(r.erase()) },
		"with kills": func(r *erasureRig) {
			master, interrupted := r.members[0], make(chan error, 1)
			go func() { interrupted <- r.erase() }()
			eventually(r.t, "the erasure has begun", func() bool { return master.store.LastErasure() > 0 })
			master.off.Store(true)
			<-interrupted // it may succeed or fail
			master.kill()
			r.awaitMaster(2)
			r.must(r.erase())
			for _, n := range []*sweptNode{r.members[1], r.standby, r.members[0]} {
				n.kill()
			}
			r.standby.awaitReady()
			r.awaitMaster(2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newErasureRig(t)
			r.fill()
			r.expectListed(true)
			down := r.members[2]
			r.awaitApplied(down, r.standby)
			down.crash()
			for _, n := range append(r.members, r.standby) {
				eventually(t, "the search finds the marker", func() bool { paths, _ := n.search(); return paths != nil })
			}

			erase(r)
			r.expectListed(false)
			r.expectGone(r.members[0], r.members[1], r.standby)

			down.startOn(down.disk)
			r.awaitMaster(3)
			r.expectGone(down)
			promote(down, r.members)
			r.awaitMaster(3)
			r.expectListed(false)
			r.expectBystanders()
		})
	}
}

// awaitMaster waits for a master among the first members, and puts it first.
func (r *erasureRig) awaitMaster(running int) { copy(r.members, byRole(r.members[:running])) }

// expectBystanders checks that consumers get the messages that were not erased, and no others before them.
func (r *erasureRig) expectBystanders() {
	c := r.dial(r.members[0], "stomp")
	r.must(c.conn.Write("SUBSCRIBE", nil, "destination", "/queue/pending", "id", "1"))
	for range 2 {
		if body := c.next("MESSAGE").Body; string(body) != bystander {
			r.t.Errorf("a consumer gets %.50q", body)
		}
	}
}

func TestIdleNodeRemovesConsumedMessages(t *testing.T) {
	t.Parallel()
	r := &erasureRig{t: t}
	n := r.run(map[string]string{"data": t.TempDir(), "stomp": freeAddresses(t, 1)[0], "console": "off", "history": "0"})
	r.members = []*sweptNode{n}
	n.await("it is in service", func(st console.Status) bool { return st.Ready && st.InService() })
	c := r.dial(n, "stomp")
	c.do("SEND", bystander, "destination", "/queue/pending", "persistent", "true")
	c.send("/queue/consumed")
	c.do("SEND", bystander, "destination", "/queue/pending", "persistent", "true")
	c.settle("/queue/consumed", len(markedBodies), "ACK")
	eventually(t, "the schedule has begun", func() bool { _, err := n.disk.Stat(filepath.Join(n.stateDir(), "SWEEPS")); return err == nil })
	r.ahead.Store(int64(4 * time.Hour))
	n.awaitNoMarker()
	r.expectBystanders()
}

func TestInspectionListsDirectoriesThatWereSetAside(t *testing.T) {
	fs := vfs.NewMem()
	want := []string{"/data/store/former-1", "/data/store/log.lost-2", "/data/store/store.damaged", "/data/store/store.replaced", "/data/store.old"}
	for _, dir := range append([]string{"/data/store/log", "/data/store/store", "/data/other.old"}, want...) {
		if err := errors.Join(fs.MkdirAll(dir+"/data", 0o750), fs.MkdirAll("/data/store/log.lost-1", 0o750)); err != nil {
			t.Fatal(err)
		}
	}
	n := &Node{env: World{FS: fs}, cfg: &config.Config{Store: config.Store{Dir: "/data/store"}}}
	if got := n.setAsideDirs(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
