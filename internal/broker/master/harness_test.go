package master

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// A singleLog is a single-node log. Its goroutine applies the proposals in order, one entry each.
type singleLog struct {
	s    *store.Store
	in   inbox[proposal]
	stop chan struct{}
	wg   sync.WaitGroup

	mu        sync.Mutex
	entries   [][]byte
	term      uint64
	hold      chan struct{} // if not nil, nothing is applied until it is closed
	fail      error         // if not nil, proposals fail with it
	onPropose func()        // if not nil, called once at the next proposal
	skip      int           // proposals that pass before that
}

type proposal struct {
	data []byte
	done func(any, error)
}

func (l *singleLog) Propose(data []byte, _ bool, done store.Completion) {
	var onPropose func()
	l.mu.Lock()
	if l.skip > 0 {
		l.skip--
	} else {
		onPropose, l.onPropose = l.onPropose, nil
	}
	l.mu.Unlock()
	l.in.post(proposal{bytes.Clone(data), done.Finish})
	if onPropose != nil {
		onPropose()
	}
}

// proposed arranges for fn to be called at the next proposal.
func (l *singleLog) proposed(fn func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.onPropose = fn
}

func (l *singleLog) Entry(i wal.Index) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i == 0 || int(i) > len(l.entries) {
		return nil, wal.ErrUnavailable
	}
	return l.entries[i-1], nil
}

func (l *singleLog) run() {
	var list []proposal
	for {
		select {
		case <-l.stop:
			return
		case <-l.in.wake:
		}
		list = l.in.take(list)
		for _, p := range list {
			l.apply(p)
		}
	}
}

func (l *singleLog) apply(p proposal) {
	l.mu.Lock()
	hold := l.hold
	l.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-l.stop:
			return
		}
	}
	l.mu.Lock()
	if err := l.fail; err != nil {
		l.mu.Unlock()
		p.done(nil, err)
		return
	}
	l.entries = append(l.entries, p.data)
	index, term := wal.Index(len(l.entries)), l.term
	l.mu.Unlock()
	res := l.s.Apply(index, term, 0, p.data)
	l.s.Settle(index, term, nil)
	p.done(res, nil)
}

// pause stops applying proposals until resume is called.
func (l *singleLog) pause() (resume func()) {
	ch := make(chan struct{})
	l.mu.Lock()
	l.hold = ch
	l.mu.Unlock()
	return func() {
		l.mu.Lock()
		l.hold = nil
		l.mu.Unlock()
		close(ch)
	}
}

// slowly ends a pause. It first applies some proposals one by one, and lets the broker react to each.
// It needs virtual time.
func (l *singleLog) slowly(resume func()) {
	for range 20 {
		l.step()
		time.Sleep(2 * handoverPoll)
	}
	resume()
}

// step applies the next proposal during a pause, if there is one.
func (l *singleLog) step() {
	synctest.Wait()
	select {
	case l.hold <- struct{}{}:
	default:
	}
	synctest.Wait()
}

// failWith makes proposals fail with err. With nil, they are applied again.
func (l *singleLog) failWith(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fail = err
}

// A rig is a broker over a real store.
type rig struct {
	t   testing.TB
	log *singleLog
	st  *store.Store
	b   *Broker
	cfg Config
}

func newRig(t testing.TB, change func(*Config)) *rig {
	t.Helper()
	st, err := store.Open("store", store.Options{FS: memdisk.New(), GenerationBodies: -1})
	if err != nil {
		t.Fatal(err)
	}
	l := &singleLog{s: st, stop: make(chan struct{})}
	l.in.init()
	st.SetLog(l)
	past := history.Open("history", st, history.Options{FS: memdisk.New(), Retention: 24 * time.Hour, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Filter: HistoryFilter})
	past.SetLog(l)
	l.wg.Go(l.run)
	r := &rig{t: t, log: l, st: st}
	r.cfg = Config{Name: "b", Store: st, History: past, Logger: slog.New(slog.NewTextHandler(io.Discard, nil))}
	if change != nil {
		change(&r.cfg)
	}
	r.startMaster()
	t.Cleanup(func() {
		r.checkBalances()
		r.b.Stop(broker.ErrNotMaster)
		close(l.stop)
		l.wg.Wait()
		st.Close()
	})
	return r
}

// running reports false while the test blocks the log or has stopped the broker.
func (r *rig) running() bool {
	r.log.mu.Lock()
	blocked := r.log.hold != nil || r.log.fail != nil
	r.log.mu.Unlock()
	current := r.b.current()
	return !blocked && current != nil && current.ctx.Err() == nil
}

// checkBalances fails the test if the balance or the in-flight count of a destination is wrong in a running broker.
func (r *rig) checkBalances() {
	r.t.Helper()
	if !r.running() || r.t.Failed() {
		return
	}
	for round := 0; ; round++ {
		all := r.b.Destinations()
		i := slices.IndexFunc(all, func(s DestinationStats) bool { return s.Balance.Unaccounted() != 0 })
		miscounted := r.b.current().miscountedInFlight()
		switch {
		case i < 0 && miscounted == nil:
			return
		case round < 1000:
		case i < 0:
			r.t.Errorf("%s: its consumers do not hold %d deliveries", miscounted.dest, miscounted.stats.inFlight.Load())
			return
		default:
			r.t.Errorf("%s: %d messages are unaccounted for: %+v", all[i].Destination, all[i].Balance.Unaccounted(), all[i].Balance)
			return
		}
		r.quiet()
	}
}

// startMaster begins a new term and starts a new broker.
func (r *rig) startMaster() {
	r.t.Helper()
	r.log.mu.Lock()
	r.log.term++
	term := r.log.term
	r.log.mu.Unlock()
	var b store.Batch
	b.BeginTerm(term, 1, 1000)
	ch := make(chan error, 1)
	r.st.Propose(&b, func(_ store.Result, err error) { ch <- err })
	if err := await(r.t, ch); err != nil {
		r.t.Fatal(err)
	}
	r.b = New(r.cfg)
	if err := r.b.Start(context.Background()); err != nil {
		r.t.Fatal(err)
	}
}

// failover stops the broker as a loss of leadership does, and starts the next master.
func (r *rig) failover() {
	r.log.failWith(store.ErrUnknown)
	r.b.Stop(broker.ErrUnknown)
	r.log.failWith(nil)
	r.startMaster()
}

// maxUnread is the number of deliveries that a client can hold before the test reads them.
const maxUnread = 4096

// A client is an Outlet that collects its deliveries.
type client struct {
	t      testing.TB
	c      broker.FullConn
	got    chan *broker.Delivery
	closed chan error

	others []*broker.Delivery // see nextAdvisory
	stuck  atomic.Bool        // simulates a client that does not read: deliveries are never marked as written
}

func (r *rig) connect(id string) *client {
	r.t.Helper()
	return connectTo(r.t, r.b, id)
}

func connectTo(t testing.TB, b broker.Broker, id string) *client {
	t.Helper()
	o := &client{t: t, got: make(chan *broker.Delivery, maxUnread), closed: make(chan error, 1)}
	c, err := b.Connect(broker.ConnInfo{Protocol: "test", ClientID: id, Remote: "r"}, o)
	if err != nil {
		t.Fatal(err)
	}
	o.c = c
	return o
}

func (o *client) Deliver(d *broker.Delivery) {
	if !o.stuck.Load() {
		d.Written()
	}
	select {
	case o.got <- d:
	default:
		o.t.Errorf("a client has more than %d unread deliveries", cap(o.got))
	}
}
func (o *client) Close(err error) { o.closed <- err }

const testTimeout = 2 * time.Minute

// simulate runs a subtest in virtual time. A test needs virtual time if its result depends on a
// time limit of the broker, because a stalled process would exceed the limit.
func simulate(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func await[T any](t testing.TB, ch <-chan T) T {
	t.Helper()
	select {
	case v := <-ch:
		return v
	case <-time.After(testTimeout):
		t.Fatal("timed out waiting for a value")
		panic("unreachable")
	}
}

func queueNamed(name string) message.Destination {
	return message.Destination{Kind: message.Queue, Name: name}
}
func topicNamed(name string) message.Destination {
	return message.Destination{Kind: message.Topic, Name: name}
}

func persistent(d message.Destination, body string) *message.Message {
	return &message.Message{ID: "ID:" + body, Destination: d, Persistent: true, Priority: 4, Body: []byte(body)}
}

func volatileMessage(d message.Destination, body string) *message.Message {
	m := persistent(d, body)
	m.Persistent = false
	return m
}

// until polls cond, and fails the test after testTimeout. It then waits until the whole broker knows of
// the change, because the store and the counters change before the shards get the events.
func (r *rig) until(desc string, cond func() bool) {
	r.t.Helper()
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	for end := time.Now().Add(testTimeout); !cond(); <-poll.C {
		if time.Now().After(end) {
			r.t.Fatalf("timed out waiting until %s", desc)
		}
	}
	if r.running() {
		r.quiet()
	}
}

// untilDepth waits until the function enough returns true for the depth of a queue.
func (r *rig) untilDepth(name string, enough func(n uint64) bool) {
	r.t.Helper()
	r.until(name+" has the expected depth", func() bool {
		r.quiet()
		return enough(r.depth(queueNamed(name)))
	})
}

// wait starts a request and returns the error that its callback receives.
func wait(t testing.TB, f func(done func(error))) error {
	t.Helper()
	ch := make(chan error, 1)
	f(func(err error) { ch <- err })
	return await(t, ch)
}

func (o *client) send(m *message.Message, tx broker.Tx) {
	o.t.Helper()
	if err := o.trySend(m, tx); err != nil {
		o.t.Fatal(err)
	}
}

func (o *client) trySend(m *message.Message, tx broker.Tx) error {
	o.t.Helper()
	return wait(o.t, func(done func(error)) {
		if err := o.c.Send(broker.Producer{}, m, tx, done); err != nil {
			done(err)
		}
	})
}

func (o *client) sends(d message.Destination, from, to int) {
	o.t.Helper()
	ch := make(chan error, to-from+1)
	for i := from; i <= to; i++ {
		if err := o.c.Send(broker.Producer{}, persistent(d, fmt.Sprint(i)), nil, func(err error) { ch <- err }); err != nil {
			o.t.Fatal(err)
		}
	}
	for range to - from + 1 {
		if err := await(o.t, ch); err != nil {
			o.t.Fatal(err)
		}
	}
}

// subscribe returns nil if the client is connected to an edge.
func (o *client) subscribe(spec broker.Spec) *subscription {
	o.t.Helper()
	s, err := o.c.Subscribe(spec)
	if err != nil {
		o.t.Fatal(err)
	}
	own, _ := s.(*subscription)
	return own
}

// expect takes the next deliveries and checks their bodies.
func (o *client) expect(bodies ...string) []*broker.Delivery {
	o.t.Helper()
	var list []*broker.Delivery
	for _, want := range bodies {
		d := await(o.t, o.got)
		if d.End && want == "end" {
			continue
		}
		if d.End || string(d.Message.Body) != want {
			o.t.Fatalf("got %q (end %v), want %q", bodyOf(d), d.End, want)
		}
		list = append(list, d)
	}
	return list
}

func bodyOf(d *broker.Delivery) string {
	if d.Message == nil {
		return ""
	}
	return string(d.Message.Body)
}

// nothing waits until the log and the shards are idle, and checks that nothing was delivered.
func (o *client) nothing(r *rig) {
	o.t.Helper()
	r.quiet()
	select {
	case d := <-o.got:
		o.t.Fatalf("got %q, want nothing", bodyOf(d))
	default:
	}
}

// quiet waits until all earlier requests have taken effect. It sends a marker through the log, the
// shards and the loaders, three times.
func (r *rig) quiet() {
	r.t.Helper()
	current := r.b.current()
	for range 3 {
		ch := make(chan error, 1)
		r.st.Propose(new(store.Batch), func(_ store.Result, err error) { ch <- err })
		await(r.t, ch)
		for _, s := range current.shards {
			seen := make(chan struct{}, 1)
			s.inbox.post(event{kind: evFunc, call: func() {
				s.loader.inbox.post(request{box: &mailbox{shard: s}, query: &queue.Query{}, then: func(*page) { seen <- struct{}{} }})
			}})
			await(r.t, seen)
		}
	}
}

func ack(t testing.TB, d *broker.Delivery, cumulative bool) {
	t.Helper()
	if err := wait(t, func(done func(error)) { d.Sub.Ack(d, cumulative, nil, done) }); err != nil {
		t.Fatal(err)
	}
}

func (r *rig) depth(d message.Destination) uint64 {
	r.t.Helper()
	for _, s := range r.b.Destinations() {
		if s.Destination == d {
			return s.Pending
		}
	}
	return 0
}

func wantKind(t testing.TB, err error, k broker.Kind) {
	t.Helper()
	if err == nil || broker.KindOf(err) != k {
		t.Fatalf("got %v (%v), want %v", err, broker.KindOf(err), k)
	}
	var e *broker.Error
	if !errors.As(err, &e) || e.Op == "" && e.Detail == "" {
		t.Fatalf("%v has neither an operation nor a detail", err)
	}
}

// policyWith returns the default policy with a change applied.
func policyWith(change func(*policy.Policy)) policy.Policy {
	p := policy.Default()
	change(&p)
	return p
}
