package migrate

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/openwire/wire"
)

func TestJobsWithOneIDMoveTogether(t *testing.T) {
	var all []*job
	add := func(id, to string) {
		all = append(all, &job{id: id, due: time.Now().Add(time.Hour).UnixMilli(), listed: &wire.Message{OriginalDestination: queue(to)}})
	}
	add("same", "a") // too early in the list to be chosen for the batch by its position
	for i := range maxPrefetch / 2 {
		add(fmt.Sprint(i), "b")
	}
	add("same", "b")
	for _, c := range []struct {
		takes      func(string) bool
		same, left int
	}{
		{nil, 2, 0},
		{func(d string) bool { return d == "queue://b" }, 0, 1},
	} {
		m := &mover{opt: &Options{Takes: c.takes}, plan: &Plan{}}
		jobs, err := m.chooseJobs(func(f func(*job)) error {
			for _, j := range all {
				f(j)
			}
			return nil
		})
		same := 0
		for _, j := range jobs {
			if j.id == "same" {
				same++
			}
		}
		if err != nil || same != c.same || len(jobs) < maxPrefetch/2 || len(m.plan.Left) != c.left {
			t.Errorf("%d jobs, %d of them with the shared id, want %d; left %v; %v", len(jobs), same, c.same, m.plan.Left, err)
		}
	}
}
