package store

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// Verification detects the loss and the truncation of each record of a queue, a message or a job.
func TestVerifyDetectsDamagedRecords(t *testing.T) {
	x := newRetainRig(t, memdisk.New())
	x.limit.Store(0)
	x.send(1, x.a)
	x.send(1, x.a, x.b)
	x.do(func(b *Batch) { b.Schedule(Schedule{Due: 1, Header: []byte("h"), Body: []byte("job")}) })
	x.expect(0)
	x.onWriter(func(ix *index) {
		err := scan(ix.db, nil, nil, func(k, v []byte) (err error) {
			if len(v) > 0 {
				err = ix.db.Set(k, nil, pebble.NoSync)
				if ix.verify(t.Context()) == nil {
					t.Errorf("the empty record %q was accepted", k)
				}
			}
			err = errors.Join(err, ix.db.Delete(k, pebble.NoSync))
			if ix.verify(t.Context()) == nil {
				t.Errorf("the loss of record %q was accepted", k)
			}
			return errors.Join(err, ix.db.Set(k, v, pebble.NoSync))
		})
		if err != nil {
			t.Error(err)
		}
	})
	x.expect(0)
}
