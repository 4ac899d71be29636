package broker

import (
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// A call is an infrequent request. It names a method of Conn or Subscription, and has its argument
// and its result as CBOR values. edge_call.go has the other end of each call.

// A pair holds two arguments or two results of a call.
type pair[A, B any] struct {
	A A
	B B
}

// none is the argument or result of a call that has none.
type none struct{}

// serve executes a call that has an argument, a result and an error.
func serve[A, R any](q *relayRequest, fn func(A) (R, error)) {
	serveLater(q, func(a A, done func(error)) {
		result, err := fn(a)
		q.reply.result = encodeValue(result)
		done(err)
	})
}

// serveLater executes a call that reports its outcome to a callback.
func serveLater[A any](q *relayRequest, fn func(A, func(error))) {
	a, err := decodeValue[A](q.value)
	if err != nil {
		q.refuse(err)
		return
	}
	fn(a, q.done)
}

// serveCheck executes a call whose only result is an error.
func serveCheck[A any](q *relayRequest, fn func(A) error) {
	serveLater(q, func(a A, done func(error)) { done(fn(a)) })
}

// serveQuery executes a call that has no argument and cannot fail.
func serveQuery[R any](q *relayRequest, fn func() R) {
	serve(q, func(none) (R, error) { return fn(), nil })
}

// serveAction executes a call that has no result and cannot fail.
func serveAction[A any](q *relayRequest, fn func(A)) {
	serveCheck(q, func(a A) error { fn(a); return nil })
}

func (q *relayRequest) call() {
	switch {
	case q.text == "Connect":
		serve(q, q.rc.connect)
	case q.text == "SendDeferred":
		serveCheck(q, q.rc.sendDeferred)
	case q.onLine == nil:
		q.refuse(errConnectionClosed)
	case q.callOnConnection(q.onLine.conn), q.callOnDestinations(q.onLine.conn), q.callOnSession(q.onLine.conn):
	case q.callOnBranch(q.onLine.conn), q.callOnWill(q.onLine.conn), q.callOnSubscription():
	default:
		q.refuse(errorf(KindInternal, q.text, "the master does not support this request"))
	}
}

func (q *relayRequest) callOnConnection(c *Conn) bool {
	switch q.text {
	case "Close":
		c.awaitLastSends()
		q.close(c)
	case "Leave":
		c.awaitLastSends()
		serveAction(q, func(none) { c.Leave() })
	case "ReleaseClientID":
		serveAction(q, func(none) { c.ReleaseClientID() })
	case "ExpectReconnect":
		serveAction(q, func(none) { c.ExpectReconnect() })
	case "StopDeliveries":
		serveCheck(q, func(none) error { return c.stopDeliveries() })
	case "Followed":
		serveQuery(q, c.Followed)
	case "Drained":
		serveAction(q, q.rc.reportDrained)
	case "MayProduce":
		serveCheck(q, c.MayProduce)
	case "AddProducer":
		serveAction(q, func(a pair[string, message.Destination]) { c.AddProducer(a.A, a.B) })
	case "RemoveProducer":
		serveAction(q, c.RemoveProducer)
	case "CountRefused":
		serveCheck(q, func(w *wireMessage) error {
			m, err := w.message()
			if err == nil {
				c.CountRefused(m)
			}
			return err
		})
	default:
		return false
	}
	return true
}

func (q *relayRequest) callOnDestinations(c *Conn) bool {
	switch q.text {
	case "MaySend":
		serveCheck(q, c.MaySend)
	case "MayCreate":
		serveCheck(q, c.MayCreate)
	case "MayRead":
		serveCheck(q, func(a pair[message.Destination, bool]) error { return c.MayRead(a.A, a.B) })
	case "Create":
		serveCheck(q, c.Create)
	case "CreateForProducer":
		serveCheck(q, c.CreateForProducer)
	case "TempDestination":
		serve(q, q.rc.createTemp)
	case "CheckTemp":
		serveCheck(q, c.CheckTemp)
	case "DeleteTemp":
		serveCheck(q, c.DeleteTemp)
	case "ForceDeleteTemp":
		serveCheck(q, c.ForceDeleteTemp)
	case "Delete":
		serveLater(q, c.Delete)
	case "DeleteUnused":
		serveLater(q, c.DeleteUnused)
	case "RemoveDurable":
		serveLater(q, func(a [2]string, done func(error)) { c.RemoveDurable(a[0], a[1], done) })
	case "QueuesWith":
		serve(q, func(prefix string) ([]string, error) { return c.QueuesWith(prefix), nil })
	case "Durables":
		serveQuery(q, c.Durables)
	case "Backlogs":
		serveQuery(q, func() (r pair[map[[2]string]uint64, bool]) { r.A, r.B = c.Backlogs(); return r })
	case "TopicDemand":
		serveQuery(q, func() pair[[]store.Subscription, []Spec] {
			durables, consumers := c.TopicDemand()
			return pair[[]store.Subscription, []Spec]{durables, withoutValues(consumers)}
		})
	case "VirtualTopicDemand":
		serveQuery(q, func() []Spec { return withoutValues(c.VirtualTopicDemand()) })
	default:
		return false
	}
	return true
}

func withoutValues(specs []Spec) []Spec {
	for i := range specs {
		specs[i].Value = nil
	}
	return specs
}

func (q *relayRequest) callOnSession(c *Conn) bool {
	switch q.text {
	case "OwnDurables":
		serveQuery(q, c.OwnDurables)
	case "MayStoreSession":
		serveCheck(q, func(none) error { return c.MayStoreSession() })
	case "MayStoreSubscription":
		serveCheck(q, func(none) error { return c.MayStoreSubscription() })
	case "RefuseSession":
		serveCheck(q, func(cause wireError) error { return c.RefuseSession(cause.err()) })
	case "ReserveSubscriptions":
		serveCheck(q, func(n int) error { return q.rc.reserve(c, n) })
	case "ReleaseSubscriptions":
		serveAction(q, func(none) { q.rc.endReservation() })
	case "Note":
		serveLater(q, func(a [2]string, done func(error)) {
			if err := c.Note(a[0], a[1], done); err != nil {
				q.refuse(err)
			}
		})
	case "NoteUnlessFollowed":
		serveLater(q, func(name string, done func(error)) {
			if err := c.NoteUnlessFollowed(name, done); err != nil {
				q.refuse(err)
			}
		})
	case "Notes":
		serve(q, c.Notes)
	case "SortNotes":
		serve(q, func(a pair[string, []string]) ([]string, error) { c.SortNotes(a.A, a.B); return a.B, nil })
	case "Forget":
		serveLater(q, func(a pair[string, []string], done func(error)) {
			select {
			case <-c.r.retained.loaded: // a resumed connection has not called Notes at this master
				c.Forget(a.A, a.B, done)
			case <-c.ctx.Done():
				q.refuse(errConnectionClosed)
			}
		})
	case "RetainedTopics":
		serve(q, c.retainedTopics)
	case "RetainedPage":
		serve(q, c.retainedPage)
	default:
		return false
	}
	return true
}

func (q *relayRequest) callOnBranch(c *Conn) bool {
	switch q.text {
	case "Branch":
		serveLater(q, q.branch)
	case "RepeatBranch":
		serveCheck(q, c.RepeatBranch)
	case "Prepare":
		serveLater(q, func(x store.Xid, done func(error)) {
			c.Prepare(x, func(readOnly bool, err error) {
				q.reply.result = encodeValue(readOnly)
				done(err)
			})
		})
	case "CommitBranch":
		serveLater(q, func(a pair[store.Xid, bool], done func(error)) { c.CommitBranch(a.A, a.B, done) })
	case "RollbackBranch":
		serveLater(q, c.RollbackBranch)
	case "ForgetBranch":
		serveLater(q, c.ForgetBranch)
	case "Branches":
		serveQuery(q, c.Branches)
	default:
		return false
	}
	return true
}

func (q *relayRequest) callOnSubscription() bool {
	switch {
	case q.text == "Subscribe":
		serve(q, func(spec Spec) (subscribed, error) { return q.rc.subscribe(q.onLine, q.sub, spec) })
	case q.text == "PolicyPrefetch":
		serve(q, func(spec Spec) (int, error) { return q.onLine.conn.PolicyPrefetch(&spec), nil })
	case q.sub == 0:
		return false
	case q.onSub == nil:
		q.refuse(q.missing("subscription"))
	case q.text == "SetNoLocal":
		serveAction(q, q.onSub.sub.SetNoLocal)
	case q.text == "Prefetched":
		serve(q, func(none) (r [3]uint64, err error) {
			r[0], r[1], r[2], err = q.onSub.sub.Prefetched()
			return r, err
		})
	case q.text == "Pin":
		serveLater(q, func(id uint64, done func(error)) {
			if d := q.onSub.sub.delivery(id); d != nil && d.source != nil {
				d.Pin(done)
			} else {
				done(nil) // the message has left its queue
			}
		})
	default:
		return false
	}
	return true
}
