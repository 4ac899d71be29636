package migrate

import (
	"slices"
	"sync/atomic"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

func TestReplayStopsEveryRunUntilARestart(t *testing.T) {
	const n = 1500
	for _, c := range []struct{ replaced, killedAt int }{{3, 0}, {n, 0}, {n, 2}} {
		from, to, o := startBrokers(t)
		from.pending("c", "s", "t")
		from.fill(topic("t"), n)
		var first atomic.Pointer[wire.Message]
		var restarted atomic.Bool
		o.From = from.editReplies(func(d wire.Data) []wire.Data {
			if m, ok := d.(*wire.MessageDispatch); ok && m.Message != nil && m.Message.Destination.Name == "t" && !restarted.Load() {
				first.CompareAndSwap(nil, m.Message)
				if m.Message.MessageID.ProducerSequenceID-first.Load().MessageID.ProducerSequenceID == int64(c.replaced-1) {
					m.Message = first.Load()
				}
			}
			return []wire.Data{d}
		})
		if c.killedAt > 0 && !runUntilKilled(t, o, "sent", c.killedAt) {
			t.Fatal("the run was not interrupted")
		}
		for range 2 {
			if left := move(t, o).Left; len(left) != 1 || left[0].Why != errReplay.Error() {
				t.Fatalf("%+v: left: %v", c, left)
			}
		}
		restarted.Store(true)
		if left, got := move(t, o).Left, to.pending("c", "s", "t"); len(left) > 0 || !slices.Equal(got, numbers(n)) || len(to.drain(Records)) > 0 {
			t.Errorf("%+v: %d messages have moved; left: %v", c, len(got), left)
		}
	}
}

// The second run has acknowledged the batch of the first, whose record then matches no stored message.
func TestImportDeletesTheRecordsOfAGuardedMove(t *testing.T) {
	from, to, o := startBrokers(t)
	from.pending("c", "s", "t")
	from.fill(topic("t"), 1)
	o.From = from.asActiveMQ("old")
	if !runUntilKilled(t, o, "sent", 1) {
		t.Fatal("the first run was not interrupted")
	}
	last := text(topic("t"), "last")
	o.Moved = func(string, int, int) { from.send(last) }
	if !runUntilKilled(t, o, "sent", 2) {
		t.Fatal("the second run was not interrupted")
	}
	to.importTwice(&content.Store{Reader: listStore{last},
		Backlogs: []*content.Backlog{{Client: "c", Name: "s", Topic: "t", Messages: []content.Ref{{}}}}})
	to.expectPending("c", "s", "t", "0", "last")
}
