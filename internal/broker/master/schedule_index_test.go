package master

import (
	"testing"

	"github.com/quorate/quorate/internal/message"
)

// wantIndexed checks how many jobs a search for a message id reads. -1 stands for all jobs.
func (r *rig) wantIndexed(id string, want int) {
	r.t.Helper()
	jobs, completed := r.b.current().scheduler.index.candidates([]string{id})
	got := len(jobs)
	if completed != nil {
		got = -1
	}
	if got != want {
		r.t.Errorf("a search for %q reads %d jobs, want %d", id, got, want)
	}
}

func TestCancelReadsOnlyItsJob(t *testing.T) {
	r := newRig(t, withBin)
	c := r.connect("")
	for _, id := range []string{"a", "b", "c"} {
		c.send(scheduledAs(id), nil)
	}
	r.wantIndexed("b", 1)
	r.must(c.cancel("b"))
	r.wantIndexed("b", 0)
	r.restoreAll(Change{Done: 1})
	r.wantIndexed("b", 1)

	due := persistent(queueNamed("q"), "due").With(propDelay, int64(1))
	c.send(due, nil)
	r.untilDepth("q", func(n uint64) bool { return n == 1 })
	r.quiet()
	r.wantIndexed(due.JMSMessageID(), 0)

	r.failover()
	r.wantIndexed("c", -1)
	r.must(r.connect("").cancel("a"))
	r.wantIndexed("c", 1)
	r.wantJobs("b", "c")
}

func TestCancelFindsJobsBeyondTheIndex(t *testing.T) {
	r := newRig(t, nil)
	c := r.connect("")
	c.sends(queueNamed("t.q"), 1, 1)
	r.b.current().scheduler.index.memory.leave(jobKeyBytes)
	for _, id := range []string{"a", "b", "c"} {
		c.send(scheduledAs(id, message.Property{Name: propPeriod, Value: "1000"}), nil)
	}
	for _, id := range []string{"c", "b"} {
		r.wantIndexed(id, -1)
		r.must(c.cancel(id))
	}
	r.wantJobs("a")
	r.must(c.cancel("unknown"))
	r.wantIndexed("a", 1)
}
