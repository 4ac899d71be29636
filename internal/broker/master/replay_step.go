package master

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/history"
)

// replayPatience limits the sends of one step, so that the operator learns of a full queue.
const replayPatience = 3 * time.Second

// The properties that mark a replayed message. Selectors can use their names.
const (
	propReplay         = "QuorateReplay"           // Replay.ID
	propReplaySource   = "QuorateReplaySource"     // ReplayRequest.Source
	propReplayConsumed = "QuorateReplayConsumed"   // when the original was consumed, in milliseconds since 1970
	propReplayOriginal = "QuorateReplayOriginalId" // the JMSMessageID of the original, if the copy has a new one
)

// ContinueReplay sends the next page of a replay, and records the progress. It is safe to repeat: each message keeps
// its number (see replayNumbers), and duplicate detection remembers more numbers than a page has.
func (s *Scope) ContinueReplay(ctx context.Context, id string) (Replay, error) {
	ms, _, err := s.findReplay(id)
	if err != nil {
		return Replay{}, err
	}
	release, err := ms.replayTurns.take(ctx, id)
	if err != nil {
		return Replay{}, err
	}
	defer release()
	_, r, err := s.findReplay(id) // the previous turn may have advanced it
	switch {
	case err != nil:
		return Replay{}, err
	case r.User != userOf(ctx): // the audit log names the user who has begun or resumed it
		return Replay{}, broker.Errorf(broker.KindInUse, replayOp, "the replay now belongs to the user %q", r.User)
	case r.Done:
		return r, nil
	}
	before := r.After
	err = s.replayPage(ctx, ms, &r)
	if r.After != before || r.Done {
		err = cmp.Or(ms.changeReplay(ms.ctx, id, func(stored *Replay) { stored.ReplayProgress = r.ReplayProgress }), err)
	}
	return r, err
}

// replayPage reads and sends one page. It advances r as far as the messages are confirmed.
func (s *Scope) replayPage(ctx context.Context, ms *master, r *Replay) (err error) {
	ctx, turn := ms.admin.takeTurns(ctx, replayOp)
	defer turn.end(&err)
	if err := turn.next(true); err != nil {
		return err
	}
	q := r.query()
	q.After, q.Bodies = r.After, true
	page, err := s.History(ctx, q)
	if err != nil {
		return err
	}
	size := 0
	for _, c := range page.Messages {
		size += c.Message.Size()
	}
	turn.keep(size)
	if page.Gap != nil {
		if !r.SkipGaps {
			return gapError(page.Gap.String())
		}
		r.noteGap(page.Gap)
	}
	numbers, err := ms.numberPage(ctx, r, &page)
	if err != nil {
		return err
	}
	if len(page.Messages) > 0 {
		if complete, err := s.sendReplayed(ctx, ms, r, page.Messages, numbers); !complete {
			return err
		}
	}
	r.After, r.Done = page.Next, page.Done
	missing := r.Total + r.Expected.sum() - r.Sent - r.Unrouted - r.Refused.sum()
	if r.Done && missing > 0 && len(r.Gaps) == 0 { // they were erased, or a restored cluster has another history
		r.Gaps = []string{fmt.Sprintf("The history has lost %d of the messages since the replay began.", missing)}
	}
	return nil
}

// sendReplayed sends the copies of a page, and reports whether it has reached the end. Flow control can stop it without an error.
func (s *Scope) sendReplayed(ctx context.Context, ms *master, r *Replay, page []history.Consumed, numbers []uint64) (complete bool, err error) {
	copies, err := ms.replayCopies(r, page)
	if err != nil {
		return false, err
	}
	producer, sends := replayProducer(r.ID), make([]outgoing, 0, len(page))
	for i := range copies {
		if c := &copies[i]; c.msg != nil {
			only, err := s.recipientOf(ctx, ms, r, c)
			if err != nil {
				return false, err
			}
			sends = append(sends, outgoing{msg: c.msg, only: only, kind: copiedSend, producer: broker.Producer{Name: producer, Sequence: numbers[i]}})
		}
	}
	sent, interrupted, err := s.sendPatiently(ctx, ms, sends)
	passed := len(page)
	if err != nil {
		passed = 0
		if routed := slices.DeleteFunc(sends, func(o outgoing) bool { return o.msg == nil }); sent > 0 {
			passed = slices.Index(numbers, routed[sent-1].producer.Sequence) + 1
		}
	}
	r.advance(page[:passed], copies[:passed], sent)
	if interrupted {
		r.Waiting = sent == 0
		return false, nil
	}
	return err == nil, err
}

func replayProducer(id string) string { return "replay " + id }

// sendPatiently returns the number of confirmed sends before the first failure, and whether that failure is the end of replayPatience.
func (s *Scope) sendPatiently(ctx context.Context, ms *master, sends []outgoing) (sent int, interrupted bool, err error) {
	if len(sends) == 0 {
		return 0, false, nil
	}
	c, err := s.b.senderConn(s.into(ctx), sends[0].msg.Destination)
	if err != nil {
		return 0, false, err
	}
	defer c.Close()
	c.label = trace.Replayed.By(userOf(ctx))
	producer := sends[0].producer.Name
	c.pipe.producerKey = producerKey{name: producer, stored: producer} // the same for each user who resumes the replay
	patience := time.AfterFunc(replayPatience, c.Cancel)               // unlike the end of ctx, it lets sendAll await the submitted sends
	_, sent, err = c.sendAll(ctx, sends)
	timedOut := !patience.Stop()
	running := ctx.Err() == nil && ms.ctx.Err() == nil
	return sent, timedOut && running && broker.EndsConnection(err), err
}

// advance moves the replay behind some messages, and counts what has become of them.
func (p *ReplayProgress) advance(page []history.Consumed, copies []replayCopy, sent int) {
	for i := range copies {
		switch c := &copies[i]; {
		case c.msg != nil:
			p.Unrouted++
		case !c.repeat:
			p.Refused.add(c.refusal)
		}
		p.After = page[i].Cursor
	}
	p.Number, p.Sent, p.Unrouted = p.Number+uint64(len(page)), p.Sent+sent, p.Unrouted-sent
}

// replayedMessage returns a new copy of a consumed message, with its old destination. The copy is due at once, and never expires.
func (ms *master) replayedMessage(r *Replay, consumed *history.Consumed) *message.Message {
	m := withoutRecordedTopics(consumed.Message).Without(propReplayOriginal)
	if r.NewIDs {
		m = ms.identities.renamed(m.With(propReplayOriginal, m.JMSMessageID()))
	}
	m = ms.identities.asCopy(m).With(propReplay, r.ID).With(propReplaySource, placeName(&consumed.Place)).With(propReplayConsumed, consumed.At.UnixMilli())
	if _, fired := m.Property(propJob); !fired { // a job id already prevents scheduling
		m.Properties = slices.DeleteFunc(m.Properties, requestsSchedule)
	}
	m.Expiration, m.InTime = 0, ms.now()
	return m
}

// renamed returns m, which belongs to the caller, with a new JMSMessageID.
func (ids *identities) renamed(m *message.Message) *message.Message {
	if m.ID = ids.repeatID(); m.Native != nil {
		native := *m.Native
		native.ID, m.Native = "", &native
	}
	return m
}

// repeatTest returns a test for the copy of an earlier replay whose original this replay sends too.
func (r *Replay) repeatTest() func(*history.Consumed) bool {
	filter, err := HistoryFilter(new(r.query())) // History reports an invalid selector
	return func(c *history.Consumed) bool {
		m := c.Message
		value, _ := m.Property(propReplayConsumed)
		consumed, marked := value.(int64)
		ownCopy := marked && m.Identity != "" && textProperty(m, propReplaySource) == placeName(&c.Place) // a client's message has no identity
		if !ownCopy || consumed < r.From.UnixMilli() {
			return false
		}
		original := m.Without(propReplay).Without(propReplaySource).Without(propReplayConsumed).Without(propReplayOriginal)
		if id := textProperty(m, propReplayOriginal); id != "" {
			original.ID, original.Native = id, nil
		}
		return err == nil && (filter.Header == nil || filter.Header(&c.Place, original))
	}
}
