package master

import (
	"context"
	"math"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// checkErasable returns an error while a member may be unable to read an erasure.
func (ms *master) checkErasable(op string) error {
	if ms.cfg.Store.Level() >= store.ErasureLevel {
		return nil
	}
	return broker.Errorf(broker.KindInUse, op, "the history cannot be erased until all nodes are upgraded and have been running together")
}

// erasePage erases the copies on a page of the answer to q. The members that did not answer may have more of them in
// the page's gap, so they lose that part of the history of the query's places.
func (ms *master) erasePage(ctx context.Context, op string, q *history.Query, page *history.Page) error {
	var e store.Erasure
	for i := range page.Messages {
		m := &page.Messages[i]
		e.Copies = append(e.Copies, store.Copy{Home: m.Place.Home, Seq: m.Pos.Seq})
	}
	if g := page.Gap; g != nil && len(g.Silent) > 0 {
		e.Past = ms.pastOf(q)
		e.Past.First, e.Past.Last = g.First, g.Last
	} else if len(e.Copies) == 0 {
		return nil
	}
	var b store.Batch
	b.Erase(e)
	_, err := ms.proposeAndWait(ctx, op, &b, nil)
	return err
}

// erasePast adds the end of the history of the places of q to a batch. It ignores the query's filters and period.
func (ms *master) erasePast(b *store.Batch, q *history.Query) {
	b.Erase(store.Erasure{Past: ms.pastOf(q)})
}

func (ms *master) pastOf(q *history.Query) store.Past {
	p := store.Past{Last: math.MaxInt64}
	switch {
	case q.Queue != "":
		p.Scope, p.Name = store.OneQueue, ms.dotted(asQueue(q.Queue)).Name
	case q.Pattern.Kind == message.Queue:
		p.Scope, p.Name = store.MatchingQueues, ms.dotted(q.Pattern).Name
	case q.Pattern.Kind == message.Topic:
		p.Scope, p.Name = store.MatchingTopics, ms.dotted(q.Pattern).Name
	default:
		p.Scope, p.Name, p.Client = store.OneSubscription, q.Subscription, q.Client
	}
	return p
}
