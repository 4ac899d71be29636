package master

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/storage/history"
)

// replayPatience limits the sends of one step, so that the operator learns of a full queue.
const replayPatience = 3 * time.Second

// The properties that mark a replayed message. Selectors can use their names.
const (
	propReplay         = "QuorateReplay"         // Replay.ID
	propReplaySource   = "QuorateReplaySource"   // ReplayRequest.Source
	propReplayConsumed = "QuorateReplayConsumed" // when the original was consumed, in milliseconds since 1970
)

// ContinueReplay sends the next page of a replay, and records the progress. It is safe to repeat: the messages are numbered
// by their place in the history, and duplicate detection remembers more numbers than a page has.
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
	switch {
	case page.Gap == nil:
		if complete, err := s.sendReplayed(ctx, ms, r, page.Messages); !complete {
			return err
		}
	case !r.SkipGaps:
		return gapError(page.Gap.String())
	default:
		r.noteGap(page.Gap)
		r.Number += history.MaxPage // an interrupted step may have used numbers for messages that are now missing
	}
	r.After, r.Done = page.Next, page.Done
	if missing := r.Total - r.Sent - r.Unrouted; r.Done && missing > 0 && len(r.Gaps) == 0 { // a restored cluster has another history
		r.Gaps = []string{fmt.Sprintf("The history has lost %d of the messages since the replay began.", missing)}
	}
	return nil
}

// sendReplayed sends the copies of a page, and reports whether it has reached the end. Flow control can stop it without an error.
func (s *Scope) sendReplayed(ctx context.Context, ms *master, r *Replay, page []history.Consumed) (complete bool, err error) {
	to, only := ms.replayTarget(&r.ReplayRequest)
	if to.IsZero() {
		return false, deletedSubscription(r)
	}
	c, err := s.b.senderConn(s.into(ctx), to)
	if err != nil {
		return false, err
	}
	defer c.Close()
	producer := "replay " + r.ID
	c.pipe.producerKey = producerKey{name: producer, stored: producer} // the same for each user who resumes the replay
	sends, isRepeat := make([]outgoing, 0, len(page)), r.repeatTest()
	for i := range page {
		if !isRepeat(page[i].Message) {
			sends = append(sends, outgoing{msg: ms.replayedCopy(r, &page[i], to, only), only: only, kind: copiedSend,
				producer: broker.Producer{Name: producer, Sequence: r.Number + uint64(i) + 1}})
		}
	}
	patience := time.AfterFunc(replayPatience, c.Cancel) // unlike the end of ctx, it lets sendAll await the submitted sends
	_, sent, err := c.sendAll(ctx, sends)
	timedOut := !patience.Stop()
	running := ctx.Err() == nil && ms.ctx.Err() == nil
	interrupted := timedOut && running && broker.EndsConnection(err)
	if r.Sent += sent; err == nil {
		r.Number, r.Unrouted = r.Number+uint64(len(page)), r.Unrouted+len(sends)-sent
		return true, nil
	}
	if sent > 0 {
		last := sends[sent-1].producer.Sequence
		r.After, r.Number = page[last-r.Number-1].Cursor, last
	}
	if interrupted {
		r.Waiting = sent == 0
		return false, nil
	}
	return false, err
}

// replayedCopy returns a consumed message as a replay sends it. The copy is due at once, never expires, and is not retained.
func (ms *master) replayedCopy(r *Replay, consumed *history.Consumed, to message.Destination, only *mailbox) *message.Message {
	stored := consumed.Message
	m := ms.identities.asCopy(withoutRecordedTopics(stored))
	if only != nil && only.durable != nil {
		to = only.subscribedTopic(stored)
	}
	if !r.To.IsZero() { // as in Copy
		from := stored.Destination
		if r.Queue != "" {
			from = asQueue(r.Queue)
		}
		m = ms.deadLetters.readdressed(m, from, to).Without(message.BrokerPath)
	} else if m.Destination != to { // a routing rule had forwarded it
		m.Destination, m.Original = to, cmp.Or(m.Original, m.Destination)
	}
	if ms.retained.retains(m) {
		m = m.Without(broker.PropRetain)
	}
	m = m.With(propReplay, r.ID).With(propReplaySource, r.Source()).With(propReplayConsumed, consumed.At.UnixMilli())
	if _, fired := m.Property(propJob); !fired { // a job id already prevents scheduling
		m.Properties = slices.DeleteFunc(m.Properties, requestsSchedule)
	}
	m.Expiration, m.InTime = 0, ms.now()
	return m
}

// repeatTest returns a test for the copy of an earlier replay whose original this replay sends too.
func (r *Replay) repeatTest() func(*message.Message) bool {
	source := r.Source()
	sel, err := selector.Parse(r.Selector) // History reports an invalid selector
	return func(m *message.Message) bool {
		value, _ := m.Property(propReplayConsumed)
		consumed, marked := value.(int64)
		ownCopy := marked && m.Identity != "" && textProperty(m, propReplaySource) == source // a client's message has no identity
		if !ownCopy || consumed < r.From.UnixMilli() {
			return false
		}
		return r.Selector == "" || err == nil && selects(sel, m.Without(propReplay).Without(propReplaySource).Without(propReplayConsumed))
	}
}
