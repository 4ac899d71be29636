// Package schedule computes when a scheduled message is due. It is a state machine that never reads
// the clock. Times are milliseconds since 1970.
//
//	Request ─ New ─▶ Plan ─ First(now) ─▶ due … Step(due, now) ─▶ deliver? next due …
package schedule

import (
	"fmt"
	"slices"
	"time"
)

// A Request holds the AMQ_SCHEDULED_* properties of a message.
type Request struct {
	Delay  int64 // AMQ_SCHEDULED_DELAY: milliseconds before the first delivery
	Period int64 // AMQ_SCHEDULED_PERIOD: milliseconds between deliveries, and before the first if there is no delay
	Repeat int   // AMQ_SCHEDULED_REPEAT: deliveries after the first; -1 repeats forever
	Cron   string
}

// maxBursts is the maximum number of concurrent series of deliveries that a cron entry can start.
// At the limit, no new series starts.
const maxBursts = 64

// A Plan tracks the remaining deliveries of a Request. It must be modified only through its
// methods.
//
// Without a cron entry, the message is delivered once and then Repeat more times at intervals of
// Period. With a cron entry, it is delivered at each matching time. If Repeat is also set, each
// matching time starts a separate series: the delay, the first delivery, and Repeat more deliveries
// [ActiveMQ, Delay and Schedule Message Delivery].
type Plan struct {
	Request
	left     int     // without cron: remaining repeats
	cronNext int64   // with cron: the next matching time
	bursts   []burst // with cron and repeat: the running series, unordered
	cron     *Cron
}

type burst struct {
	next int64
	left int
}

// New validates a request and returns its plan.
func New(r Request) (*Plan, error) {
	p := &Plan{Request: r, left: r.Repeat}
	switch {
	case r.Delay < 0 || r.Delay > maxSpan:
		return nil, fmt.Errorf("the delay is %d ms, but must be between 0 and %d", r.Delay, int64(maxSpan))
	case r.Period < 0 || r.Period > maxSpan:
		return nil, fmt.Errorf("the period is %d ms, but must be between 0 and %d", r.Period, int64(maxSpan))
	case r.Repeat < -1:
		return nil, fmt.Errorf("the repeat count is %d, but must be -1 (forever) or greater", r.Repeat)
	case r.Repeat == -1 && r.Period == 0:
		return nil, fmt.Errorf("a repeat count of -1 (forever) requires a period")
	}
	if r.Cron == "" {
		return p, nil
	}
	var err error
	p.cron, err = ParseCron(r.Cron)
	return p, err
}

// maxSpan is about a thousand years. The limit keeps sums of times from overflowing.
const maxSpan = 1000 * 366 * 24 * 3600 * 1000

// First returns the first due time. loc is the time zone of the cron entry.
func (p *Plan) First(now int64, loc *time.Location) int64 {
	if p.cron == nil {
		return now + p.offset()
	}
	p.cronNext = p.nextCron(now, loc)
	return p.cronNext
}

// offset returns the time from the start of a series to its first delivery.
func (p *Plan) offset() int64 {
	if p.Delay > 0 {
		return p.Delay
	}
	return p.Period
}

func (p *Plan) nextCron(now int64, loc *time.Location) int64 {
	t, ok := p.cron.Next(time.UnixMilli(now).In(loc))
	if !ok { // not expected, because ParseCron found a match within horizonYears
		return now + maxSpan
	}
	return t.UnixMilli()
}

// Step advances the plan when its due time has been reached. It returns whether to deliver the
// message, and the next due time, which is later than due, or 0 if the plan has ended. As in
// ActiveMQ, missed deliveries are not made up: the plan continues from now.
func (p *Plan) Step(due, now int64, loc *time.Location) (deliver bool, next int64) {
	now = max(now, due)
	switch {
	case p.cron == nil:
		deliver = true
		if p.left == 0 {
			return true, 0
		}
		next, p.left = p.repeat(due, now, p.left)
	case p.Repeat == 0:
		deliver = true
		p.cronNext = p.nextCron(now, loc)
		next = p.cronNext
	default:
		if p.cronNext < due { // MoveFrom has postponed a series beyond that time
			p.cronNext = p.nextCron(due-1, loc)
		}
		deliver, next = p.series(now, loc)
	}
	return deliver, max(next, due+1)
}

// repeat returns the time of a series' next delivery and the number of deliveries that remain after
// it. A series that is less than one period late keeps its original times.
func (p *Plan) repeat(due, now int64, left int) (next int64, rest int) {
	if next = due + p.Period; next <= now {
		next = now + p.Period
	}
	if left > 0 {
		left--
	}
	return next, left
}

// series starts a new series if the cron time has been reached, and then advances the earliest
// running series if it is due.
func (p *Plan) series(now int64, loc *time.Location) (deliver bool, next int64) {
	if p.cronNext <= now {
		if len(p.bursts) < maxBursts {
			p.bursts = append(p.bursts, burst{p.cronNext + p.offset(), p.Repeat})
		}
		p.cronNext = p.nextCron(now, loc)
	}
	if i := p.earliest(); i >= 0 && p.bursts[i].next <= now {
		deliver = true
		if b := &p.bursts[i]; b.left == 0 {
			p.bursts = append(p.bursts[:i], p.bursts[i+1:]...)
		} else {
			b.next, b.left = p.repeat(b.next, now, b.left)
		}
	}
	next = p.cronNext
	if i := p.earliest(); i >= 0 {
		next = min(next, p.bursts[i].next)
	}
	return deliver, next
}

func (p *Plan) earliest() int {
	first := -1
	for i := range p.bursts {
		if first < 0 || p.bursts[i].next < p.bursts[first].next {
			first = i
		}
	}
	return first
}

// Restart continues a repeating plan from now, after the clock was set back from was. It returns the new due time. It reports
// false if the plan would miss at most one delivery, or if its due time does not follow from was or an earlier time.
func (p *Plan) Restart(due, was, now int64, loc *time.Location) (next int64, ok bool) {
	if p.cron == nil {
		waits := due > now+max(2*p.Period, p.Delay)
		return now + p.Period, p.Repeat != 0 && waits && due <= was+p.Period+stepTime
	}
	next = p.nextCron(now, loc)
	if p.cronNext <= p.nextCron(next, loc) || p.cronNext > p.nextCron(was+stepTime, loc) {
		return 0, false
	}
	p.cronNext = next
	for i := range p.bursts {
		b := &p.bursts[i]
		b.next = min(b.next, now+max(p.Period, p.Delay))
		next = min(next, b.next)
	}
	return next, true
}

// stepTime is how much later than the argument was of Restart a Step may have read the clock.
const stepTime = 30_000

// MoveFrom reschedules the delivery or the start of a series that is due at from, the plan's current due time.
// After an earlier move, that may not be the earliest one. Running series keep their remaining deliveries.
func (p *Plan) MoveFrom(from, to int64) {
	i := slices.IndexFunc(p.bursts, func(b burst) bool { return b.next == from })
	if i < 0 && p.cronNext != from { // a delivery is overdue
		i = p.earliest()
	}
	if i >= 0 {
		p.bursts[i].next = to
	} else if p.cron != nil {
		p.cronNext = to
	}
}

// Left returns the number of deliveries that remain after the next one, or -1 if the plan never
// ends.
func (p *Plan) Left() int {
	if p.cron != nil {
		return -1
	}
	return p.left
}

// EachSeries calls f for each unfinished series of a cron job, with its next delivery, the number of deliveries
// after that one, and the job's next cron time.
func (p *Plan) EachSeries(f func(next int64, left int, cronNext int64)) {
	for _, b := range p.bursts {
		f(b.next, b.left, p.cronNext)
	}
}
