package migrate

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/openwire/wire"
)

func TestJobOfRemovedUserStays(t *testing.T) {
	var guard atomic.Pointer[access.Guard]
	setUsers := func(names ...string) {
		users := access.NewUsers()
		for _, name := range names {
			users.Add(name, "pw", "all")
		}
		guard.Store(&access.Guard{Login: users})
	}
	setUsers("admin", "ann", "bob")
	from, to := start(t, broker.Config{Name: "old", Access: guard.Load}), start(t, broker.Config{Name: "new"})
	for _, user := range []string{"ann", "bob"} {
		from.User, from.Password = user, "pw"
		from.send(text(queue("q"), user, wire.Property{Name: propDelay, Value: int64(3_600_000)}))
	}
	setUsers("admin", "bob")
	from.User = "admin"
	if p := move(t, Options{From: from.Broker, To: to.Broker}); !slices.Equal(p.Left, []Left{refusedJobs}) {
		t.Errorf("Plan.Left = %v, want the refused job", p.Left)
	}
	var moved []string
	err := to.client("").eachJob(testContext(t), func(j *job) {
		body, _ := wire.DecodeText(j.listed.Content)
		moved = append(moved, string(body))
	})
	if err != nil || !slices.Equal(moved, []string{"bob"}) {
		t.Errorf("the new broker has the jobs %q (%v), want only bob's", moved, err)
	}
}
