package edge

import (
	"cmp"
	"iter"
	"math"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// An edge makes a call with one of the following methods.

// ask waits for the result.
func (c *line) ask[A, R any](k relaywire.Call[A, R], arg A) (R, error) {
	return c.request(k, arg).roundTrip().decode(k)
}

// check is ask for a method whose only result is an error.
func (c *line) check[A, R any](k relaywire.Call[A, R], arg A) error {
	return c.request(k, arg).roundTrip().err
}

// query is ask for a method that cannot report an error. An error ends the connection, and the
// result is then zero.
func (c *line) query[A, R any](k relaywire.Call[A, R], arg A) R {
	result, err := c.ask(k, arg)
	if err != nil {
		c.FailAndWait(err) // the zero result must not reach the client
	}
	return result
}

// askAndRecord is ask for a call that creates or ends state that the next master must restore. After
// a success, record runs under Edge.mu, so a resume has either the open call or the recorded state.
func (c *line) askAndRecord[A, R any](k relaywire.Call[A, R], arg A, record func(R)) (R, error) {
	q := c.request(k, arg)
	q.update = func(a *answer) {
		if result, err := a.decode(k); err == nil {
			record(result)
		}
	}
	return q.roundTrip().decode(k)
}

// start does not wait. done may be nil.
func (c *line) start[A, R any](k relaywire.Call[A, R], arg A, done func(error)) {
	q := c.request(k, arg)
	q.done = done
	c.ec.e.mu.Lock()
	c.ec.e.submit(q)
}

// run is start for a method that blocks until its effect is logged.
func (c *line) run[A, R any](k relaywire.Call[A, R], arg A, done func(error)) {
	q := c.request(k, arg)
	q.done = done
	answered := q.await()
	c.ec.e.mu.Lock()
	c.ec.e.submit(q)
	<-answered
}

// report expects no answer, so the caller records the change for the next resume. sub may be 0.
// Edge.mu is held.
func (ec *connection) report[A, R any](k relaywire.Call[A, R], sub uint64, arg A) {
	ec.e.report(ec, relaywire.Request{Kind: relaywire.RequestCall, Sub: sub, Text: k.Name, Value: relaywire.Encode(arg)})
}

// request returns the call as a request, which the caller submits.
func (c *line) request[A, R any](k relaywire.Call[A, R], arg A) *request {
	q := c.newRequest(relaywire.RequestCall, k.Flags)
	q.Text, q.Value, q.once, q.owned = k.Name, relaywire.Encode(arg), k.Once, k.Owned
	return q
}

// decode returns the result of the given call.
func (a *answer) decode[A, R any](relaywire.Call[A, R]) (result R, err error) {
	if len(a.result) > 0 {
		result, err = relaywire.Decode[R](a.result)
	}
	return result, cmp.Or(a.err, err)
}

// These methods of line only make a call. They leave no state on the edge.

func (c *line) TakenOver() bool { return c.query(relaywire.CallTakenOver, relaywire.None{}) }

func (c *line) MaySend(d message.Destination) error { return c.check(relaywire.CallMaySend, d) }

func (c *line) MayProduce(to message.Destination) error { return c.check(relaywire.CallMayProduce, to) }

// CountRefused may be called from a callback, so it omits the count instead of waiting for the window.
func (c *line) CountRefused(m *message.Message) {
	q, e := c.request(relaywire.CallCountRefused, relaywire.NewMessage(m)), c.ec.e
	q.bytes = m.Size() + sendOverhead
	e.mu.Lock()
	if c.windowFull(q.bytes) != nil {
		e.mu.Unlock()
		return
	}
	e.submit(q)
}

func (c *line) MayRead(d message.Destination, durable bool) error {
	return c.check(relaywire.CallMayRead, relaywire.PairOf(d, durable))
}

func (c *line) PolicyPrefetch(spec *broker.Spec) int {
	plain := *spec
	plain.Value = nil
	return c.query(relaywire.CallPolicyPrefetch, plain)
}

func (c *line) Durables() []store.Subscription {
	return c.query(relaywire.CallDurables, relaywire.None{})
}

func (c *line) OwnDurables() []store.Subscription {
	return c.query(relaywire.CallOwnDurables, relaywire.None{})
}

func (c *line) RemoveDurable(client, name string, done func(error)) {
	c.run(relaywire.CallRemoveDurable, [2]string{client, name}, done)
}

func (c *line) Backlogs() (pending map[[2]string]uint64, hidden bool) {
	r, err := c.ask(relaywire.CallBacklogs, relaywire.None{})
	return r.A, r.B || err != nil
}

func (c *line) TopicDemand() (durables []store.Subscription, consumers []broker.Spec) {
	r := c.query(relaywire.CallTopicDemand, relaywire.None{})
	return r.A, r.B
}

func (c *line) VirtualTopicDemand() (consumers []broker.Spec) {
	return c.query(relaywire.CallVirtualTopicDemand, relaywire.None{})
}

func (c *line) Create(d message.Destination) error { return c.check(relaywire.CallCreate, d) }

func (c *line) CreateForProducer(to message.Destination) error {
	return c.check(relaywire.CallCreateForProducer, to)
}

func (c *line) Delete(d message.Destination, done func(error)) { c.run(relaywire.CallDelete, d, done) }

func (c *line) DeleteUnused(queue string, done func(error)) {
	c.run(relaywire.CallDeleteUnused, queue, done)
}

func (c *line) QueuesWith(prefix string) (all []string) {
	return c.query(relaywire.CallQueuesWith, prefix)
}

func (c *line) CheckTemp(d message.Destination) error { return c.check(relaywire.CallCheckTemp, d) }

func (c *line) Branches() []store.Branch { return c.query(relaywire.CallBranches, relaywire.None{}) }

func (c *line) MayStoreSession() error {
	return c.check(relaywire.CallMayStoreSession, relaywire.None{})
}

func (c *line) MayStoreSubscription() error {
	return c.check(relaywire.CallMayStoreSubscription, relaywire.None{})
}

func (c *line) RefuseSession(cause error) error {
	return c.check(relaywire.CallRefuseSession, *relaywire.ToError(cause))
}

func (c *line) Note(owner, name string, done func(error)) error {
	c.start(relaywire.CallNote, [2]string{owner, name}, done)
	return nil
}

func (c *line) NoteUnlessTakenOver(name string, done func(error)) error {
	c.start(relaywire.CallNoteUnlessTakenOver, name, done)
	return nil
}

func (c *line) Notes(owner string) ([]string, error) { return c.ask(relaywire.CallNotes, owner) }

func (c *line) SortNotes(owner string, names []string) {
	copy(names, c.query(relaywire.CallSortNotes, relaywire.PairOf(owner, names)))
}

func (c *line) Forget(owner string, names []string, done func(error)) {
	c.start(relaywire.CallForget, relaywire.PairOf(owner, names), done)
}

func (c *line) DelayedWill() (message.Destination, error) {
	return c.ask(relaywire.CallDelayedWill, relaywire.None{})
}

// retainedPageNames is the highest number of topics whose retained messages one call requests.
const retainedPageNames = 256

func (c *line) Retained(d message.Destination) iter.Seq2[broker.Retained, error] {
	topics, err := c.ask(relaywire.CallRetainedTopics, d)
	if err != nil {
		return func(yield func(broker.Retained, error) bool) { yield(broker.Retained{}, err) }
	}
	if len(topics.Names) == 0 {
		return nil
	}
	return func(yield func(broker.Retained, error) bool) {
		for names := topics.Names; len(names) > 0; {
			page, err := c.retainedPage(names[:min(len(names), retainedPageNames)], topics.Last)
			if err == nil && (page.Read <= 0 || page.Read > len(names)) {
				err = relaywire.ErrBadFrame
			}
			if err != nil {
				yield(broker.Retained{}, err)
				return
			}
			for _, p := range page.Messages {
				m, err := p.A.Decode()
				if !yield(broker.Retained{Message: m, Recent: p.B}, err) || err != nil {
					return
				}
			}
			names = names[page.Read:]
		}
	}
}

// retainedPage gets the next retained messages. Both nodes copy an answer several times, so the connections of an
// edge take turns for large bodies. A turn never waits for a client.
func (c *line) retainedPage(names []string, last store.Pos) (relaywire.RetainedPage, error) {
	page, err := c.ask(relaywire.CallRetainedPage, relaywire.RetainedRequest{Names: names, Last: last, MaxBody: budget.Free})
	if err == nil && page.Read == 0 {
		turn := c.Budget().Hold(budget.Relay, c.Ctx.Done())
		defer turn.Release()
		if turn.Resize(math.MaxInt) != nil {
			return page, broker.ErrConnectionClosed
		}
		page, err = c.ask(relaywire.CallRetainedPage, relaywire.RetainedRequest{Names: names[:1], Last: last, MaxBody: relaywire.AnyBody})
	}
	for _, p := range page.Messages {
		if p.A != nil {
			p.A.Body = c.Budget().Intern(p.A.Body)
		}
	}
	return page, err
}

func (c *line) ReserveSubscriptions(count func() int) (release func(), err error) {
	if err := c.check(relaywire.CallReserveSubscriptions, count()); err != nil {
		return nil, err
	}
	return func() { c.start(relaywire.CallReleaseSubscriptions, relaywire.None{}, nil) }, nil
}

func (c *line) ChangeSession(change session.Change, done func(refused []error, err error)) {
	q := c.request(relaywire.CallChangeSession, change)
	q.result = func(a *answer) {
		all, err := a.decode(relaywire.CallChangeSession)
		var refused []error
		for i, w := range all {
			if refused = append(refused, nil); w != nil {
				refused[i] = relaywire.FromError(w)
			}
		}
		done(refused, err)
	}
	c.ec.e.mu.Lock()
	c.ec.e.submit(q)
}
