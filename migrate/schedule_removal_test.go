package migrate

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

// Each letter is a job of ActiveMQ, in the order of the due times. Job x is not part of the move.
func TestOnlyTheLastJobOfActiveMQIsRemoved(t *testing.T) {
	conn := start(t, broker.Config{}).client("")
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
