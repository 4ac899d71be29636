package broker

import (
	"container/heap"
	"time"
)

// alarms holds the mailboxes of a shard that have a deadline. They share one timer.
type alarms struct {
	heap  alarmHeap
	timer *time.Timer
	set   int64 // the timer's deadline; 0 if the timer is stopped
}

type alarmHeap []*mailbox

func (h alarmHeap) Len() int           { return len(h) }
func (h alarmHeap) Less(i, j int) bool { return h[i].alarm < h[j].alarm }
func (h alarmHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].alarmAt, h[j].alarmAt = i+1, j+1
}
func (h *alarmHeap) Push(x any) {
	b := x.(*mailbox)
	*h = append(*h, b)
	b.alarmAt = len(*h)
}
func (h *alarmHeap) Pop() any {
	old := *h
	b := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	b.alarmAt = 0
	return b
}

// at sets the time of a mailbox's next dispatch, in milliseconds since 1970. A time of 0 cancels
// the alarm.
func (a *alarms) at(box *mailbox, when int64) {
	if box.alarm == when {
		return
	}
	box.alarm = when
	switch {
	case when == 0:
		heap.Remove(&a.heap, box.alarmAt-1)
	case box.alarmAt == 0:
		heap.Push(&a.heap, box)
	default:
		heap.Fix(&a.heap, box.alarmAt-1)
	}
}

// due removes and returns a mailbox whose alarm is due, or nil.
func (a *alarms) due(now int64) *mailbox {
	if len(a.heap) == 0 || a.heap[0].alarm > now {
		return nil
	}
	box := a.heap[0]
	a.at(box, 0)
	return box
}

// setBack moves all alarms ms milliseconds earlier.
func (a *alarms) setBack(ms int64) {
	for _, box := range a.heap {
		box.alarm -= ms
	}
	a.set = -1 // an impossible deadline, so that arm resets the timer
}

// clockSlack is the largest backward step of the clock that is ignored, in milliseconds. Time
// synchronization makes such small steps.
const clockSlack = 500

// now returns the wall time in milliseconds since 1970. If the clock was set back, now moves all
// delays and timeouts by the same amount, so that they do not get longer. Message expiry follows
// the wall clock.
func (s *shard) now() int64 {
	now := s.r.now()
	if back := s.time - now; back > clockSlack {
		s.alarms.setBack(back)
		for box := range s.boxes {
			box.expiry = max(box.expiry-back, 0)
			for i := range box.pulls {
				if p := &box.pulls[i]; p.deadline > 0 {
					p.deadline -= back
				}
			}
			box.machine.SetBack(back)
		}
	}
	s.time = now
	return now
}

// arm sets the timer to the earliest alarm.
func (a *alarms) arm(now int64) {
	first := int64(0)
	if len(a.heap) > 0 {
		first = a.heap[0].alarm
	}
	if first == a.set {
		return
	}
	a.set = first
	if first == 0 {
		a.timer.Stop()
		return
	}
	a.timer.Reset(time.Duration(max(first-now, 0)) * time.Millisecond)
}
