package mqtt

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
	"github.com/quorate/quorate/internal/message"
)

// A sessionModel is the state of the session "device" as its client knows it.
type sessionModel struct {
	expiry uint32                  // in seconds; 0 if the session ends with its connection or has ended
	subs   map[string]modelOptions // by filter
}

type modelOptions struct {
	qos byte
	id  uint32 // Subscription Identifier
}

const modelExpiry = 10 // the expiry interval of the starting states, in seconds

func topicOfFilter(filter string) string { return strings.TrimPrefix(filter, "$share/g/") }

// A startingState is a session before an operation.
type startingState struct {
	name     string
	virtual  bool
	edge     bool
	stepwise bool // the end of the session takes several entries
	subs     map[string]modelOptions
	crashed  bool // a failover ended the previous connection, so no disconnection time is stored
}

// A sessionOperation is a change of a session. Exactly one of connect, packet and sweep is set.
type sessionOperation struct {
	name    string
	connect []func(*wire.Connect)
	packet  wire.Packet
	sweep   *Options
	several bool                // the packet has several filters
	filter  string              // the subscription that the operation changes
	apply   func(*sessionModel) // the effect of the complete operation
}

func sessionOperations() []sessionOperation {
	end := func(m *sessionModel) { *m = sessionModel{} }
	connect := func(expiry uint32) sessionOperation {
		return sessionOperation{name: fmt.Sprint("CONNECT with expiry ", expiry), connect: []func(*wire.Connect){mqtt5(expiry)},
			apply: func(m *sessionModel) { m.expiry = expiry }}
	}
	clean := func(expiry uint32) sessionOperation {
		return sessionOperation{name: fmt.Sprint("clean start with expiry ", expiry), connect: []func(*wire.Connect){mqtt5(expiry), startsClean},
			apply: func(m *sessionModel) { *m = sessionModel{expiry: expiry} }}
	}
	subscribe := func(filter string, qos byte) sessionOperation {
		return sessionOperation{name: fmt.Sprint("SUBSCRIBE ", topicOfFilter(filter), " with QoS ", qos), filter: filter,
			packet: subscribeWithID(7, wire.Filter{Topic: filter, QoS: qos}), apply: func(m *sessionModel) { m.subs[filter] = modelOptions{qos, 7} }}
	}
	unsubscribe := func(filter string) sessionOperation {
		return sessionOperation{name: "UNSUBSCRIBE " + topicOfFilter(filter), filter: filter,
			packet: &wire.Unsubscribe{ID: 9, Filters: []string{filter}}, apply: func(m *sessionModel) { delete(m.subs, filter) }}
	}
	disconnect := func(expiry uint32, apply func(*sessionModel)) sessionOperation {
		return sessionOperation{name: fmt.Sprint("DISCONNECT with expiry ", expiry), apply: apply,
			packet: &wire.Disconnect{Kind: wire.TypeDisconnect, Properties: (&wire.Properties{SessionExpiry: expiry}).Set(wire.SessionExpiry)}}
	}
	return []sessionOperation{
		connect(modelExpiry), connect(2 * modelExpiry), connect(0), clean(modelExpiry), clean(0),
		subscribe("new", 1), subscribe("$share/g/other", 1), // new; only "new" has a retained message
		subscribe("q0", 0), subscribe("q2", 2), subscribe("$share/g/old", 1), // other options
		subscribe("q0", 1), subscribe("q1", 2), subscribe("q2", 0), // another QoS
		{name: "SUBSCRIBE to several filters", packet: subscribeWithID(7, wire.Filter{Topic: "q0", QoS: 2}, wire.Filter{Topic: "q1"}, wire.Filter{Topic: "x", QoS: 1}), several: true,
			apply: func(m *sessionModel) {
				maps.Copy(m.subs, map[string]modelOptions{"q0": {2, 7}, "q1": {0, 7}, "x": {1, 7}})
			}},
		{name: "UNSUBSCRIBE from all", packet: &wire.Unsubscribe{ID: 9, Filters: []string{"q0", "q1", "q2", "$share/g/old"}}, several: true, apply: func(m *sessionModel) { clear(m.subs) }},
		unsubscribe("q0"), unsubscribe("q2"), unsubscribe("$share/g/old"),
		disconnect(2*modelExpiry, func(m *sessionModel) { m.expiry = 2 * modelExpiry }), disconnect(0, end),
		{name: "expiry", sweep: &Options{}, apply: end},
		{name: "offline timeout", sweep: &Options{Abandoned: time.Second}, apply: end},
	}
}

// A sequel is what the client does after the failover.
type sequel string

const (
	staysAway      sequel = "stays away"
	staysConnected sequel = "stays connected, and its edge misses the answer"
	resumes        sequel = "resumes"
	repeats        sequel = "repeats the operation"
)

// TestInterruptedSessionOperations runs each operation from each starting state, and replaces the
// master after each prefix of the operation's log entries. The session must then be in the state
// after the operation. If the operation was not acknowledged, the earlier state is also correct. An
// operation takes one entry, unless it ends a session that is too large for that.
func TestInterruptedSessionOperations(t *testing.T) {
	all := map[string]modelOptions{"q0": {qos: 0}, "q1": {qos: 1}, "q2": {qos: 2}, "$share/g/old": {qos: 1}}
	for _, start := range []startingState{
		{name: "empty", subs: map[string]modelOptions{}},
		{name: "durable", subs: all},
		{name: "virtual topics after a crash", subs: all, virtual: true, crashed: true},
		{name: "through a slave", subs: all, edge: true},
		{name: "too large for one entry", subs: all, stepwise: true},
	} {
		t.Run(start.name, func(t *testing.T) {
			t.Parallel()
			for _, op := range sessionOperations() {
				if start.stepwise && (op.several || op.sweep != nil) {
					continue
				}
				if len(start.subs) > 0 || op.filter == "" || op.filter == "new" {
					inCluster(t, op.name, master.Config{}, func(c *cluster) { c.interruptEverywhere(start, op) })
				}
			}
		})
	}
}

// interruptEverywhere runs an operation for each prefix of its entries and each sequel. The runs share
// the cluster, because each run ends with the expiry of the session.
func (c *cluster) interruptEverywhere(start startingState, op sessionOperation) {
	if c.virtual, c.stepwise = start.virtual, start.stepwise; start.edge {
		c.via = c.a
		c.b.Detach()
	}
	sender := c.login(nil, "sender")
	sender.send(&wire.Publish{Topic: "new", QoS: 1, ID: 1, Retain: true, Payload: []byte("retained")})
	sender.wantAck(wire.TypePuback)
	if op.filter != "" { // one other subscription is enough, and saves time
		start.subs = maps.Clone(start.subs)
		maps.DeleteFunc(start.subs, func(filter string, _ modelOptions) bool { return filter != op.filter && filter != "q1" })
	}
	for entries, more := 0, true; more; entries++ {
		run := func(next sequel) *modelRun {
			r := &modelRun{cluster: c, op: op, name: fmt.Sprintf("after %d entries, the client %s", entries, next)}
			more = r.run(start, entries, next)
			return r
		}
		if entries > 1 && !c.stepwise {
			if op.name == fmt.Sprint("DISCONNECT with expiry ", 2*modelExpiry) {
				return // the further entries count the deliveries of the unacknowledged messages
			}
			c.t.Fatal("the operation takes more than one log entry")
		}
		if start.edge && op.sweep == nil {
			run(staysConnected)
		}
		acknowledged := run(resumes).acknowledged
		if entries > 0 || acknowledged { // otherwise the operation has had no effect
			run(staysAway)
		}
		if entries > 0 && !acknowledged {
			run(repeats)
		}
	}
}

// A modelRun is one interrupted operation.
type modelRun struct {
	*cluster
	name          string
	op            sessionOperation
	before, after sessionModel
	filters       []string // the filters of before and after
	acknowledged  bool
	untouched     bool   // no entry of the operation is committed
	firstID       uint16 // packet identifier of the first delivery of the pending QoS 2 message
}

func (r *modelRun) fatalf(format string, args ...any) {
	r.t.Helper()
	r.t.Fatalf("%s: %s\nnotes: %q", r.name, fmt.Sprintf(format, args...), r.Broker.Noted(""))
}

// run reports whether the operation has more log entries.
func (r *modelRun) run(start startingState, entries int, next sequel) (more bool) {
	r.before = sessionModel{modelExpiry, start.subs}
	r.after = sessionModel{modelExpiry, maps.Clone(start.subs)}
	r.op.apply(&r.after)
	both := maps.Clone(start.subs)
	maps.Copy(both, r.after.subs)
	r.filters = slices.Sorted(maps.Keys(both))
	more = r.interrupt(r.prepare(start), entries, next == staysConnected)
	if next == repeats {
		r.interrupt(nil, math.MaxInt, false)
	}
	r.wantNoEarlyExpiry()
	if next != staysAway {
		device := r.wantSession()
		r.wantEmptyAfterUnsubscribe(device)
		device.disconnect()
	}
	sweepAfter(r.t, r.Broker, Options{}, time.Duration(max(r.before.expiry, r.after.expiry))*time.Second)
	synctest.Wait()
	if left := r.storedTargets(); len(left) > 0 || len(r.Broker.Noted("")) > 0 {
		r.fatalf("the session has expired, but its notes or the destinations %q remain", left)
	}
	return more
}

// prepare creates the session with one unacknowledged message in each subscription. It returns the
// client's connection, or nil if that has ended.
func (r *modelRun) prepare(start startingState) *recorder {
	device := r.record(mqtt5(modelExpiry))
	for _, filter := range slices.Sorted(maps.Keys(start.subs)) {
		device.request(&wire.Subscribe{ID: 1, Filters: []wire.Filter{{Topic: filter, QoS: start.subs[filter].qos}}})
	}
	r.publishToAll("pending")
	if m := device.messages("q2", "pending"); len(m) > 0 {
		r.firstID = m[0].ID
	}
	if start.crashed {
		r.failover()
		return nil
	}
	return device
}

// interrupt starts the operation, commits at most the given number of log entries, and replaces the
// master. device is the client's connection, or nil. interrupt reports whether entries were lost.
func (r *modelRun) interrupt(device *recorder, entries int, survives bool) (lost bool) {
	if device != nil && r.op.packet == nil {
		device.disconnect()
	} else if device == nil && r.op.packet != nil {
		device = r.record(mqtt5(modelExpiry))
	}
	var sweeping sync.WaitGroup
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	answered := func() bool { return false }
	switch {
	case r.op.sweep != nil:
		s := newSweeper(r.Broker, *r.op.sweep)
		s.sweep(ctx)
		if pass(s.o.Abandoned); s.o.Abandoned == 0 {
			pass(modelExpiry * time.Second)
		}
		r.Hold(true, false)
		sweeping.Go(func() { s.sweep(ctx) })
	case r.op.packet != nil:
		earlier := len(device.subacks())
		r.sendHeld(device.peer, r.op.packet)
		answered = func() bool { return len(device.subacks()) > earlier }
	default:
		r.Hold(true, false)
		device = r.record(r.op.connect...)
		answered = func() bool { return len(device.packets()) > 0 }
	}
	if survives {
		synctest.Wait()
		r.via.LoseAnswers()
		r.CommitPrefix(entries)
		r.Crash()
		synctest.Wait()
		if _, leaves := r.op.packet.(*wire.Disconnect); !leaves && !answered() {
			r.fatalf("the next master does not complete the operation")
		}
	}
	lost = r.CommitPrefix(entries)
	r.untouched = lost && entries == 0
	r.acknowledged = !lost || answered() || entries > 0 && !r.stepwise
	r.Hold(false, true)
	cancel()
	sweeping.Wait() // failover stops only connections, and the sweeper must not write to the next term's log
	r.failover()
	return lost
}

// allowed returns the states in which the session may be after the failover.
func (r *modelRun) allowed() []sessionModel {
	all := []sessionModel{r.after}
	if r.untouched && !r.acknowledged && r.op.sweep == nil {
		return []sessionModel{r.before}
	}
	if !r.acknowledged {
		all = append(all, r.before)
	}
	if r.after.expiry == 0 { // the session may have ended with its connection
		all = append(all, sessionModel{})
	}
	return all
}

// wantNoEarlyExpiry sweeps shortly before the session may expire. The sweep must change nothing.
func (r *modelRun) wantNoEarlyExpiry() {
	shortest := r.after.expiry
	if !r.acknowledged {
		shortest = min(shortest, r.before.expiry)
	}
	if shortest == 0 || len(r.after.subs) == 0 { // an interrupted clean start leaves an expired session
		return
	}
	targets := r.storedTargets()
	sweepAfter(r.t, r.Broker, Options{}, time.Duration(shortest-1)*time.Second)
	if left := r.storedTargets(); !slices.Equal(left, targets) {
		r.fatalf("an early sweep leaves %q of %q", left, targets)
	}
}

// wantSession resumes the session, and checks its subscriptions and messages.
func (r *modelRun) wantSession() *recorder {
	r.publishToAll("offline")
	device := r.record(mqtt5(modelExpiry))
	r.publishToAll("online")
	got := map[string]modelOptions{}
	for _, filter := range r.filters {
		for _, m := range device.messages(filter, "online") {
			o := modelOptions{qos: m.QoS}
			if m.Properties.Has(wire.SubscriptionID) {
				o.id = m.Properties.SubscriptionIDs[0]
			}
			got[filter] = o
		}
	}
	if !slices.ContainsFunc(r.allowed(), func(m sessionModel) bool { return maps.Equal(m.subs, got) }) {
		r.fatalf("the session has the subscriptions %v, want those of one of %v", got, r.allowed())
	}
	present := device.packets()[0].(*wire.Connack).Present
	if present && len(got) == 0 && len(r.after.subs) > 0 && len(r.before.subs) > 0 || !present && len(got) > 0 {
		r.fatalf("Session Present is %t with the subscriptions %v", present, got)
	}
	for _, filter := range r.filters {
		_, subscribed := got[filter]
		r.wantMessages(device, filter, subscribed)
	}
	return device
}

// wantMessages checks that no message of a subscription is lost or duplicated.
func (r *modelRun) wantMessages(device *recorder, filter string, subscribed bool) {
	stored, confirmed := r.before.subs[filter].qos > 0, r.acknowledged && r.after.subs[filter].qos > 0
	for payload, required := range map[string]bool{"pending": stored, "offline": stored || confirmed, "online": true, "retained": confirmed && filter == "new"} {
		if n := len(device.messages(filter, payload)); n > 1 || n == 1 && !subscribed || n == 0 && subscribed && required {
			r.fatalf("the client receives the %s message of %s %d times; subscribed: %t", payload, filter, n, subscribed)
		}
	}
	if m := device.messages(filter, "pending"); filter == "q2" && len(m) > 0 && (m[0].ID != r.firstID || m[0].QoS != 2) {
		r.fatalf("the QoS 2 message %d is resent with QoS %d and identifier %d", r.firstID, m[0].QoS, m[0].ID)
	}
}

// wantEmptyAfterUnsubscribe checks that only the expiry interval outlives the subscriptions.
func (r *modelRun) wantEmptyAfterUnsubscribe(device *recorder) {
	device.request(&wire.Unsubscribe{ID: 9, Filters: append(r.filters, "unknown")})
	for _, kind := range []wire.Type{wire.TypePubrec, wire.TypePubcomp} { // an exchange outlives its subscription
		for _, p := range device.packets() {
			if m, ok := p.(*wire.Publish); ok && m.QoS == 2 {
				device.ack(kind, m.ID)
			} else if release, ok := p.(*wire.Ack); ok {
				device.ack(wire.TypePubcomp, release.ID)
			}
		}
		synctest.Wait()
	}
	if left, notes := r.storedTargets(), r.Broker.Noted(""); len(left) > 0 || len(notes) != 1 || len(notes["device"]) != 1 {
		r.fatalf("the session has no subscriptions, but their notes or the destinations %q remain", left)
	}
}

// publishToAll publishes one QoS 2 message for each filter.
func (r *modelRun) publishToAll(payload string) {
	sender := r.login(nil, "sender")
	for i, filter := range r.filters {
		sender.send(&wire.Publish{Topic: topicOfFilter(filter), QoS: 2, ID: uint16(i + 1), Payload: []byte(payload)})
		sender.wantAck(wire.TypePubrec)
	}
	sender.disconnect()
	synctest.Wait()
}

// storedTargets returns the sorted names of all durable subscriptions and queues.
func (c *cluster) storedTargets() (names []string) {
	for _, d := range c.Broker.Destinations() {
		if d.Durable != nil {
			names = append(names, d.Durable.Name)
		} else if d.Destination.Kind == message.Queue {
			names = append(names, d.Destination.Name)
		}
	}
	slices.Sort(names)
	return names
}

// A recorder is the client "device". It reads all packets, and acknowledges no message.
type recorder struct {
	*peer
	mu  sync.Mutex
	all []wire.Packet
}

// record connects a recorder, and waits until the cluster is idle.
func (c *cluster) record(change ...func(*wire.Connect)) *recorder {
	r := &recorder{peer: c.begin(c.via, "device", change...)}
	go func() { // ends with the connection
		for p, err := r.r.Read(); err == nil; p, err = r.r.Read() {
			r.mu.Lock()
			r.all = append(r.all, p)
			r.mu.Unlock()
		}
	}()
	synctest.Wait()
	return r
}

func (r *recorder) packets() []wire.Packet {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.all)
}

// messages returns the received messages that match a filter and have the given payload.
func (r *recorder) messages(filter, payload string) (all []*wire.Publish) {
	for _, p := range r.packets() {
		if m, ok := p.(*wire.Publish); ok && m.Topic == topicOfFilter(filter) && string(m.Payload) == payload {
			all = append(all, m)
		}
	}
	return all
}

// subacks returns the received SUBACK and UNSUBACK packets.
func (r *recorder) subacks() (all []*wire.Suback) {
	for _, p := range r.packets() {
		if ack, ok := p.(*wire.Suback); ok {
			all = append(all, ack)
		}
	}
	return all
}

// request sends a SUBSCRIBE or UNSUBSCRIBE, and returns the first reason code of the answer.
func (r *recorder) request(p wire.Packet) wire.Code {
	r.t.Helper()
	earlier := len(r.subacks())
	r.send(p)
	synctest.Wait()
	acks := r.subacks()
	if len(acks) == earlier {
		r.t.Fatalf("%s is not answered", p.Type())
	}
	return acks[earlier].Codes[0]
}

func (r *recorder) disconnect() {
	r.send(&wire.Disconnect{Kind: wire.TypeDisconnect})
	synctest.Wait()
}
