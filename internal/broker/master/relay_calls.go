package master

import (
	"errors"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// init gives each call of package relaywire its handler.
func init() {
	// The life cycle of a connection.
	handle(relaywire.CallConnect, func(q *relayRequest, l relaywire.Login, done func(string, error)) { done(q.rc.connect(l)) })
	handle(relaywire.CallClose, (*relayRequest).close)
	handle(relaywire.CallLeave, setter(func(c *localConn, end relaywire.ConnEnd) { c.prepareEnd(end); c.Leave() }))
	handle(relaywire.CallTakenOver, getter((*localConn).TakenOver))
	handle(relaywire.CallExpectReconnect, setter(func(c *localConn, _ relaywire.None) { c.expectReconnect() }))
	handle(relaywire.CallStopDeliveries, withResult(func(c *localConn, _ relaywire.None) (int64, error) {
		err := c.stopDeliveries()
		return c.countDiscarded(), err
	}))
	handle(relaywire.CallEdgeBacklog, func(q *relayRequest, wait time.Duration, done func(int64, error)) {
		defer q.rc.forget() // it exists only for this call
		done(q.rc.rl.backlog(wait))
	})
	handle(relaywire.CallDrained, func(q *relayRequest, ended bool, done func(relaywire.None, error)) {
		q.rc.reportDrained(ended)
		done(relaywire.None{}, nil)
	})

	// Producers.
	handle(relaywire.CallMaySend, withError((*localConn).MaySend))
	handle(relaywire.CallMayProduce, withError((*localConn).MayProduce))
	handle(relaywire.CallAddProducer, setter(func(c *localConn, a relaywire.Pair[string, message.Destination]) { c.AddProducer(a.A, a.B) }))
	handle(relaywire.CallRemoveProducer, setter((*localConn).RemoveProducer))
	handle(relaywire.CallStalled, setter((*localConn).Stalled))
	handle(relaywire.CallCountRefused, withError(func(c *localConn, w *relaywire.Message) error {
		m, err := w.Decode()
		if err == nil {
			c.CountRefused(m)
		}
		return err
	}))

	// Consumers.
	handle(relaywire.CallDurables, getter((*localConn).Durables))
	handle(relaywire.CallOwnDurables, getter((*localConn).OwnDurables))
	handle(relaywire.CallRetainedTopics, withResult((*localConn).retainedTopics))
	handle(relaywire.CallRetainedPage, withResult((*localConn).retainedPage))
	handle(relaywire.CallMayRead, withError(func(c *localConn, a relaywire.Pair[message.Destination, bool]) error { return c.MayRead(a.A, a.B) }))
	handle(relaywire.CallPolicyPrefetch, withResult(func(c *localConn, spec broker.Spec) (int, error) { return c.PolicyPrefetch(&spec), nil }))
	handle(relaywire.CallRemoveDurable, withCallback(func(c *localConn, a [2]string, done func(error)) { c.RemoveDurable(a[0], a[1], done) }))
	handle(relaywire.CallBacklogs, getter(func(c *localConn) relaywire.Pair[map[[2]string]uint64, bool] { return relaywire.PairOf(c.Backlogs()) }))
	handle(relaywire.CallTopicDemand, getter(func(c *localConn) relaywire.Pair[[]store.Subscription, []broker.Spec] {
		return relaywire.PairOf(c.TopicDemand())
	}))
	handle(relaywire.CallVirtualTopicDemand, getter((*localConn).VirtualTopicDemand))
	handle(relaywire.CallSubscribe, func(q *relayRequest, spec broker.Spec, done func(relaywire.Subscribed, error)) {
		done(q.rc.subscribe(q.onLine, q.Sub, spec))
	})
	handle(relaywire.CallSetNoLocal, onSubscription(func(s *subscription, on bool, done func(relaywire.None, error)) {
		s.SetNoLocal(on)
		done(relaywire.None{}, nil)
	}))
	handle(relaywire.CallPrefetched, onSubscription(func(s *subscription, _ relaywire.None, done func([3]uint64, error)) {
		id, first, last, err := s.Prefetched()
		done([3]uint64{id, first, last}, err)
	}))
	handle(relaywire.CallPin, onSubscription(func(s *subscription, id uint64, done func(relaywire.None, error)) {
		if d := s.delivery(id); d != nil && d.source != nil {
			d.Pin(func(err error) { done(relaywire.None{}, err) })
		} else {
			done(relaywire.None{}, nil) // the message has left its queue
		}
	}))

	// Destinations.
	handle(relaywire.CallCreate, withError((*localConn).Create))
	handle(relaywire.CallCreateForProducer, withError((*localConn).CreateForProducer))
	handle(relaywire.CallDelete, withCallback((*localConn).Delete))
	handle(relaywire.CallDeleteUnused, withCallback((*localConn).DeleteUnused))
	handle(relaywire.CallQueuesWith, withResult(func(c *localConn, prefix string) ([]string, error) { return c.QueuesWith(prefix), nil }))
	handle(relaywire.CallCheckTemp, withError((*localConn).CheckTemp))
	handle(relaywire.CallDeleteTemp, withError((*localConn).DeleteTemp))
	handle(relaywire.CallForceDeleteTemp, withError((*localConn).ForceDeleteTemp))
	handle(relaywire.CallTempDestination, func(q *relayRequest, want relaywire.TempRequest, done func(message.Destination, error)) {
		done(q.rc.createTemp(want))
	})

	// XA transactions.
	handle(relaywire.CallBranch, (*relayRequest).branch)
	handle(relaywire.CallBranches, getter((*localConn).Branches))
	handle(relaywire.CallRepeatBranch, withError((*localConn).RepeatBranch))
	handle(relaywire.CallPrepare, func(q *relayRequest, x store.Xid, done func(bool, error)) { q.onLine.conn.Prepare(x, done) })
	handle(relaywire.CallRollbackBranch, withCallback((*localConn).RollbackBranch))
	handle(relaywire.CallForgetBranch, withCallback((*localConn).ForgetBranch))
	handle(relaywire.CallCommitBranch, withCallback(func(c *localConn, a relaywire.Pair[store.Xid, bool], done func(error)) {
		c.CommitBranch(a.A, a.B, done)
	}))

	// Stored sessions.
	handle(relaywire.CallChangeSession, relayChangeSession)
	handle(relaywire.CallMayStoreSession, withError(func(c *localConn, _ relaywire.None) error { return c.MayStoreSession() }))
	handle(relaywire.CallMayStoreSubscription, withError(func(c *localConn, _ relaywire.None) error { return c.MayStoreSubscription() }))
	handle(relaywire.CallRefuseSession, withError(func(c *localConn, cause relaywire.Error) error { return c.RefuseSession(relaywire.FromError(&cause)) }))
	handle(relaywire.CallNotes, withResult((*localConn).Notes))
	handle(relaywire.CallNoteUnlessTakenOver, withRefusal((*localConn).NoteUnlessTakenOver))
	handle(relaywire.CallNote, withRefusal(func(c *localConn, a [2]string, done func(error)) error {
		return c.Note(a[0], a[1], done)
	}))
	handle(relaywire.CallSortNotes, withResult(func(c *localConn, a relaywire.Pair[string, []string]) ([]string, error) {
		c.SortNotes(a.A, a.B)
		return a.B, nil
	}))
	handle(relaywire.CallForget, withRefusal(func(c *localConn, a relaywire.Pair[string, []string], done func(error)) error {
		select {
		case <-c.master.retained.loaded: // a resumed connection has not called Notes at this master
			c.Forget(a.A, a.B, done)
			return nil
		case <-c.Ctx.Done():
			return broker.ErrConnectionClosed
		}
	}))
	handle(relaywire.CallReserveSubscriptions, func(q *relayRequest, n int, done func(relaywire.None, error)) {
		done(relaywire.None{}, q.rc.reserve(q.onLine.conn, n))
	})
	handle(relaywire.CallReleaseSubscriptions, func(q *relayRequest, _ relaywire.None, done func(relaywire.None, error)) {
		q.rc.endReservation()
		done(relaywire.None{}, nil)
	})

	// Wills.
	handle(relaywire.CallRevokeWill, setter(func(c *localConn, _ relaywire.None) { c.RevokeWill() }))
	handle(relaywire.CallLimitWillDelay, setter((*localConn).LimitWillDelay))
	handle(relaywire.CallDelayedWill, withResult(func(c *localConn, _ relaywire.None) (message.Destination, error) { return c.DelayedWill() }))
	handle(relaywire.CallSetWill, withError(func(c *localConn, a relaywire.Pair[*relaywire.Will, bool]) error {
		w, err := relaywire.FromWill(a.A)
		if err != nil {
			return err
		}
		return c.SetWill(w, a.B)
	}))
}

// retainedPageBytes is the size from which a retainedPage takes no further message.
const retainedPageBytes = 256 << 10

func (c *localConn) retainedPage(t relaywire.RetainedRequest) (p relaywire.RetainedPage, err error) {
	for bytes := 0; p.Read < len(t.Names) && bytes < retainedPageBytes; p.Read++ {
		m, err := c.readRetained(t.Names[p.Read], t.Last, t.MaxBody)
		if errors.Is(err, errLargeBody) {
			break
		}
		if err != nil {
			return p, err
		}
		if m.Message != nil {
			p.Messages, bytes = append(p.Messages, relaywire.PairOf(relaywire.NewMessage(m.Message), m.Recent)), bytes+m.Size()
		}
	}
	return p, nil
}

// relayChangeSession is the master's end of ConnStoredSession.ChangeSession.
func relayChangeSession(q *relayRequest, change session.Change, done func([]*relaywire.Error, error)) {
	q.onLine.conn.ChangeSession(change, func(refused []error, err error) {
		all := make([]*relaywire.Error, len(refused))
		for i, err := range refused {
			if err != nil {
				all[i] = relaywire.ToError(err)
			}
		}
		done(all, err)
	})
}
