package migrate

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// Each letter is a job of ActiveMQ, in the order of the due times. Job x is not part of the move.
func TestOnlyTheLastJobOfActiveMQIsRemoved(t *testing.T) {
	conn := start(t, master.Config{}).client("")
	for list, want := range map[string]string{"a": "a", "abx": "", "abxc": "c", "xabc": "bc"} {
		m := &mover{opt: &Options{Takes: func(d string) bool { return d != "queue://x" }}, plan: new(Plan), from: conn, records: new(records), dueTimes: dueTimes{}}
		var all []*job
		jobs, err := m.chooseJobs(t.Context(), func(f func(*job)) error {
			for id := range strings.SplitSeq(list, "") {
				all = append(all, &job{id: id, from: conn.String(), delay: hourMillis, listed: &wire.Message{OriginalDestination: queue(id)}})
				f(all[len(all)-1])
			}
			return nil
		})
		if err != nil || !slices.Equal(jobs, all[len(all)-len(want):]) || slices.Contains(m.plan.Left, earlierJobs) != (want == "") {
			t.Errorf("%s: %d jobs move, want %q; left %v; %v", list, len(jobs), want, m.plan.Left, err)
		}
		for _, resumed := range []bool{false, true} {
			for _, j := range all[:len(all)-1] {
				if taken, err := m.takeJob(testContext(t), j, resumed); taken || err != nil {
					t.Errorf("%s: job %s was removed before the last one; %v", list, j.id, err)
				}
			}
		}
	}
}

// A dot takes a sequence number, but is not listed. The attempts alternate between the lists.
func TestHiddenJobsLeaveAGap(t *testing.T) {
	for lists, want := range map[string]bool{"abab": false, "ab.ab.": true, "a.ba.b": true, ".a.a": true, "ab.ab abab": false, "a.bab ab.ab": false} {
		attempts, n := strings.Fields(lists), 0
		got, err := hidesJobs(func(f func(*job)) error {
			for i, id := range attempts[n%len(attempts)] {
				if id != '.' {
					f(&job{id: string(id), listed: &wire.Message{MessageID: &wire.MessageID{ProducerSequenceID: int64(i)}}})
				}
			}
			n++
			return nil
		})
		if got != want || err != nil {
			t.Errorf("%s: hidesJobs = %t, %v", lists, got, err)
		}
	}
}

// The batch has the jobs 7 to 4. The removal of job 6 fails, and also destroys job 5.
func TestFailedRemovalEndsTheRun(t *testing.T) {
	from, to, o := startBrokers(t)
	from.sendScheduled(8)
	from.fill(queue("other"), 1)
	to.drain("q,other") // the jobs move first only if no queue is missing
	jobs, removals := from.jobs(), 0
	o.From = from.screenMessages(func(m *wire.Message) string {
		if !hasAction(m, "REMOVE") {
			return ""
		}
		if removals++; removals != 2 {
			return ""
		}
		for _, j := range jobs[5:7] {
			if err := from.node.Broker.RemoveJob(t.Context(), j.id); err != nil {
				t.Error(err)
			}
		}
		return "java.lang.NullPointerException"
	})
	left := move(t, o).Left
	if removals != 2 || len(left) != 1 || !strings.Contains(left[0].Why, "do not restart it") || len(from.drain("other")) != 1 {
		t.Errorf("the run has continued, with %d removals; left: %v", removals, left)
	}
	if stay, moved, flagged := len(from.jobs()), len(to.jobs()), to.flaggedJobs(); stay != 5 || moved != 3 || flagged != 2 {
		t.Errorf("%d jobs stay, %d have moved and %d are flagged, want 5, 3 and 2", stay, moved, flagged)
	}
}

// An excluded job blocks an earlier one, which delivers a message during each list.
func TestBlockedJobsAreListedInTwoPasses(t *testing.T) {
	from, to, o := startBrokers(t)
	from.sendScheduled(1)
	from.send(text(queue("x"), "later", wire.Property{Name: propDelay, Value: int64(2 * hourMillis)}))
	o.Takes = func(d string) bool { return d != "queue://x" }
	to.drain("q,x")      // no job waits for a missing queue
	const want = 1 + 2*3 // revealQueues, and three lists per pass
	lists := 0
	o.From = from.screenMessages(func(m *wire.Message) string {
		if hasAction(m, "BROWSE") && lists <= want { // ends a run that would loop
			lists++
			from.fill(queue("q"), 1)
		}
		return ""
	})
	left := move(t, o).Left
	if moved := len(to.drain("q")); lists != want || moved != want || !slices.Equal(left, []Left{earlierJobs}) {
		t.Errorf("%d lists and %d moved messages, want %d; left: %v", lists, moved, want, left)
	}
}
