package broker

import (
	"iter"
	"math"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// These methods of edgeLine only make a call. They leave no state on the edge.

func (c *edgeLine) TakenOver() bool { return callTakenOver.query(c, none{}) }

func (c *edgeLine) MaySend(d message.Destination) error { return callMaySend.check(c, d) }

func (c *edgeLine) MayProduce(to message.Destination) error { return callMayProduce.check(c, to) }

// CountRefused may be called from a callback, so it omits the count instead of waiting for the window.
func (c *edgeLine) CountRefused(m *message.Message) {
	q, e := callCountRefused.request(c, relaywire.NewMessage(m)), c.ec.e
	q.bytes = m.Size() + sendOverhead
	e.mu.Lock()
	if c.windowFull(q.bytes) != nil {
		e.mu.Unlock()
		return
	}
	e.submit(q)
}

func (c *edgeLine) MayRead(d message.Destination, durable bool) error {
	return callMayRead.check(c, pairOf(d, durable))
}

func (c *edgeLine) PolicyPrefetch(spec *Spec) int {
	plain := *spec
	plain.Value = nil
	return callPolicyPrefetch.query(c, plain)
}

func (c *edgeLine) Durables() []store.Subscription { return callDurables.query(c, none{}) }

func (c *edgeLine) OwnDurables() []store.Subscription { return callOwnDurables.query(c, none{}) }

func (c *edgeLine) RemoveDurable(client, name string, done func(error)) {
	callRemoveDurable.run(c, [2]string{client, name}, done)
}

func (c *edgeLine) Backlogs() (pending map[[2]string]uint64, hidden bool) {
	r, err := callBacklogs.ask(c, none{})
	return r.A, r.B || err != nil
}

func (c *edgeLine) TopicDemand() (durables []store.Subscription, consumers []Spec) {
	r := callTopicDemand.query(c, none{})
	return r.A, r.B
}

func (c *edgeLine) VirtualTopicDemand() (consumers []Spec) {
	return callVirtualTopicDemand.query(c, none{})
}

func (c *edgeLine) Create(d message.Destination) error { return callCreate.check(c, d) }

func (c *edgeLine) CreateForProducer(to message.Destination) error {
	return callCreateForProducer.check(c, to)
}

func (c *edgeLine) Delete(d message.Destination, done func(error)) { callDelete.run(c, d, done) }

func (c *edgeLine) DeleteUnused(queue string, done func(error)) { callDeleteUnused.run(c, queue, done) }

func (c *edgeLine) QueuesWith(prefix string) (all []string) { return callQueuesWith.query(c, prefix) }

func (c *edgeLine) CheckTemp(d message.Destination) error { return callCheckTemp.check(c, d) }

func (c *edgeLine) Branches() []store.Branch { return callBranches.query(c, none{}) }

func (c *edgeLine) MayStoreSession() error { return callMayStoreSession.check(c, none{}) }

func (c *edgeLine) MayStoreSubscription() error { return callMayStoreSubscription.check(c, none{}) }

func (c *edgeLine) RefuseSession(cause error) error {
	return callRefuseSession.check(c, *toWireError(cause))
}

func (c *edgeLine) Note(owner, name string, done func(error)) error {
	callNote.start(c, [2]string{owner, name}, done)
	return nil
}

func (c *edgeLine) NoteUnlessTakenOver(name string, done func(error)) error {
	callNoteUnlessTakenOver.start(c, name, done)
	return nil
}

func (c *edgeLine) Notes(owner string) ([]string, error) { return callNotes.ask(c, owner) }

func (c *edgeLine) SortNotes(owner string, names []string) {
	copy(names, callSortNotes.query(c, pairOf(owner, names)))
}

func (c *edgeLine) Forget(owner string, names []string, done func(error)) {
	callForget.start(c, pairOf(owner, names), done)
}

func (c *edgeLine) DelayedWill() (message.Destination, error) { return callDelayedWill.ask(c, none{}) }

// retainedPageNames is the highest number of topics whose retained messages one call requests.
const retainedPageNames = 256

func (c *edgeLine) Retained(d message.Destination) iter.Seq2[Retained, error] {
	topics, err := callRetainedTopics.ask(c, d)
	if err != nil {
		return func(yield func(Retained, error) bool) { yield(Retained{}, err) }
	}
	if len(topics.Names) == 0 {
		return nil
	}
	return func(yield func(Retained, error) bool) {
		for names := topics.Names; len(names) > 0; {
			page, err := c.retainedPage(names[:min(len(names), retainedPageNames)], topics.Last)
			if err == nil && (page.Read <= 0 || page.Read > len(names)) {
				err = relaywire.ErrBadFrame
			}
			if err != nil {
				yield(Retained{}, err)
				return
			}
			for _, p := range page.Messages {
				m, err := p.A.Decode()
				if !yield(Retained{m, p.B}, err) || err != nil {
					return
				}
			}
			names = names[page.Read:]
		}
	}
}

// retainedPage gets the next retained messages. Both nodes copy an answer several times, so the connections of an
// edge take turns for large bodies. A turn never waits for a client.
func (c *edgeLine) retainedPage(names []string, last store.Pos) (retainedPage, error) {
	page, err := callRetainedPage.ask(c, retainedRequest{names, last, budget.Free})
	if err == nil && page.Read == 0 {
		turn := c.Budget().Hold(budget.Relay, c.ctx.Done())
		defer turn.Release()
		if turn.Resize(math.MaxInt) != nil {
			return page, errConnectionClosed
		}
		page, err = callRetainedPage.ask(c, retainedRequest{names[:1], last, anyBody})
	}
	for _, p := range page.Messages {
		if p.A != nil {
			p.A.Body = c.Budget().Intern(p.A.Body)
		}
	}
	return page, err
}

func (c *edgeLine) ReserveSubscriptions(count func() int) (release func(), err error) {
	if err := callReserveSubscriptions.check(c, count()); err != nil {
		return nil, err
	}
	return func() { callReleaseSubscriptions.start(c, none{}, nil) }, nil
}
