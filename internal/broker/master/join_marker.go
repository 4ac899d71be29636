package master

import (
	"fmt"

	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// markerTopic identifies a marker: an empty internal subscription that exists while a backfill runs.
const markerTopic = "ActiveMQ.Backfill"

func markerPrefix(term wal.Index) string { return fmt.Sprintf(":backfill %d ", term) }

// mark adds the marker to the batch that next creates the named subscription. If that subscription is new,
// its id therefore follows the marker's.
func (f *backfill) mark(b *store.Batch, name string) {
	unique := fmt.Sprint(markerPrefix(f.master.cfg.Store.TermIndex()), f.master.ids.Add(1))
	b.CreateQueue(store.KindSubscription, unique, &store.Subscription{Name: name, Topic: markerTopic})
}

// unmark deletes the marker of a backfill that has no subscription. If that fails, the next master does it.
func (f *backfill) unmark() {
	var b store.Batch
	b.DeleteQueue(f.marker)
	f.master.cfg.Store.Propose(&b, func(store.Result, error) {})
}

func isMarker(q *store.QueueInfo) bool {
	s := q.Subscription
	return s != nil && s.Client == "" && s.Topic == markerTopic
}

// markedBy returns the subscription that was created with a marker, if there is one.
func (ds *durables) markedBy(marker *store.QueueInfo) (store.QueueInfo, bool) {
	q, _ := ds.master.cfg.Store.Queue(marker.ID + 1)
	return q, q.Subscription != nil && q.Name == marker.Subscription.Name
}

// dropUnfinished deletes the subscriptions whose backfill an earlier master has not finished.
func (ds *durables) dropUnfinished() error {
	ms := ds.master
	var b store.Batch
	for _, marker := range ms.cfg.Store.Queues() {
		if !isMarker(&marker) {
			continue
		}
		b.DeleteQueue(marker.ID)
		if q, ok := ds.markedBy(&marker); ok {
			b.DeleteQueue(q.ID)
		}
	}
	if b.Len() == 0 {
		return nil
	}
	_, err := ms.proposeAndWait(ms.ctx, "delete unfinished subscriptions", &b, nil)
	return err
}
