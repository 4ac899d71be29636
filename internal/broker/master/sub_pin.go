package master

import (
	"strings"

	"github.com/quorate/quorate/internal/broker/queue"
)

// pinPrefix starts the key of a pin record.
//
// A pinned message does not expire, because its consumer must finish a protocol exchange that has
// already begun for the message. The pin is a record of the queueState with the key
// "p<lane>/<seq>". The record exists until the message leaves its queue.
const pinPrefix = "p"

func pinKey(p queue.Place) string { return pinPrefix + strings.TrimPrefix(delayKey(p), delayPrefix) }

func (d *delivery) Pin(done func(error)) {
	box, e := d.source.box, d.entry
	box.shard.inbox.post(event{kind: evFunc, box: box, call: func() {
		state := &box.shard.master.retained.state
		if e.State() != queue.Gone && !e.Volatile {
			e.Expires, e.Pinned = 0, true
			state.set(box.id, pinKey(e.Place), "1")
		}
		state.whenLogged(func(err error) { done(storeError("pin a message", err)) })
	}})
}

// restorePin applies the stored pin to a message that was read from the store. The loader calls it.
func (b *mailbox) restorePin(e *queue.Entry) {
	state := &b.shard.master.retained.state
	if e.Expires == 0 {
		return
	}
	if state.get(b.id, pinKey(e.Place)) != "" {
		e.Expires, e.Pinned = 0, true
	}
}

// forgetPin deletes the pin of a message that has left its queue.
func (b *mailbox) forgetPin(e *queue.Entry) {
	if e.Pinned {
		b.shard.master.retained.state.set(b.id, pinKey(e.Place), "")
	}
}

// forgetPurgedPins is forgetPin for the messages of a purge, which need not be in memory.
func (b *mailbox) forgetPurgedPins() {
	b.shard.master.retained.state.clearIf(b.id, func(key string) bool {
		place, isPin := strings.CutPrefix(key, pinPrefix)
		_, seq, ok := parsePair(place, 8)
		return isPin && ok && seq <= b.intake.purged.Load()
	})
}
