package broker

import (
	"context"
	"time"

	"github.com/quorate/quorate/message"
)

// A carriedWill is the pending will of a closed connection in a handoverRecord. The times are Unix
// milliseconds.
type carriedWill struct {
	client, userRecord string
	delay              time.Duration
	due, graceEnd      int64
	message            *message.Message
}

// handOver stops the publication of wills, and returns those that wait for their clients. It waits
// briefly for the wills that are being published, because a sealed master would refuse them.
func (ws *wills) handOver(ctx context.Context) (all []*carriedWill) {
	ws.stop()
	ctx, cancel := context.WithTimeout(ctx, handoverQuiet)
	defer cancel()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for ws.publishing.n > 0 && ctx.Err() == nil {
		ws.awaitProgress(ctx)
	}
	now := ws.r.now()
	wallTime := func(t time.Time) int64 { return now + max(time.Until(t), 0).Milliseconds() }
	for _, w := range ws.byClient {
		if w.state == willInGrace || w.state == willDelayed {
			c := &carriedWill{client: w.client, userRecord: w.record, delay: w.Delay, due: wallTime(w.due), message: w.Message}
			if w.state == willInGrace {
				c.graceEnd = wallTime(w.graceEnd)
			}
			all = append(all, c)
		}
	}
	return all
}

// takeOver continues the waits of the previous master.
func (ws *wills) takeOver(all []*carriedWill) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	now, wallNow := time.Now(), ws.r.now()
	localTime := func(t int64) time.Time { return now.Add(time.Duration(max(t-wallNow, 0)) * time.Millisecond) }
	for _, c := range all {
		w := ws.add(c.client, nil, Will{c.message, c.delay})
		w.record, w.due, w.graceEnd = c.userRecord, localTime(c.due), localTime(c.graceEnd)
		ws.schedule(w)
	}
}

func (w *recordWriter) will(c *carriedWill) {
	w.strings(c.client, c.userRecord)
	w.numbers(uint64(c.delay), uint64(c.due), uint64(c.graceEnd))
	w.header = c.message.AppendHeader(w.header[:0])
	w.bytes(w.header)
	w.bytes(c.message.Body)
}

func (r *recordReader) will() *carriedWill {
	c := &carriedWill{client: r.string(), userRecord: r.string(), delay: time.Duration(r.Uvarint()), due: int64(r.Uvarint()), graceEnd: int64(r.Uvarint())}
	m, err := message.DecodeHeader(append([]byte(nil), r.Bytes()...)) // copies, so that a will does not keep the whole record in memory
	if err != nil {
		r.Bad = true
		return c
	}
	c.message, m.Body = m, append([]byte(nil), r.Bytes()...)
	return c
}
