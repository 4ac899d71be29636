package migrate

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// startWithRemovedUser starts a broker with one job of the user bob, and one of the removed user ann.
func startWithRemovedUser(t *testing.T) (*testBroker, func() *access.Guard) {
	var guard atomic.Pointer[access.Guard]
	setUsers := func(names ...string) {
		users := access.NewUsers()
		for _, name := range names {
			users.Add(name, "pw", "all")
		}
		guard.Store(&access.Guard{Login: users})
	}
	setUsers("admin", "ann", "bob")
	b := start(t, master.Config{Name: "old", Access: guard.Load})
	for _, user := range []string{"ann", "bob"} {
		b.User, b.Password = user, "pw"
		b.send(text(queue("q"), user, wire.Property{Name: propDelay, Value: int64(hourMillis)}))
	}
	setUsers("admin", "bob")
	b.User = "admin"
	return b, guard.Load
}

func wantJobsOf(t *testing.T, b *testBroker, users ...string) {
	t.Helper()
	var got []string
	err := b.client("").eachJob(testContext(t), func(j *job) {
		body, _ := wire.DecodeText(j.listed.Content)
		got = append(got, string(body))
	})
	if slices.Sort(got); err != nil || !slices.Equal(got, users) {
		t.Errorf("the broker has the jobs of %q (%v), want %q", got, err, users)
	}
}

func TestJobOfRemovedUserStays(t *testing.T) {
	from, _ := startWithRemovedUser(t)
	to := start(t, master.Config{Name: "new"})
	if p := move(t, Options{From: from.Broker, To: to.Broker}); !slices.Equal(p.Left, []Left{refusedJobs}) {
		t.Errorf("Plan.Left = %v, want the refused job", p.Left)
	}
	wantJobsOf(t, to, "bob")
}

func TestJobOfRemovedUserIsSalvagedOnlyOnRequest(t *testing.T) {
	from, guard := startWithRemovedUser(t)
	jobs, err := from.node.Store.Jobs(store.JobPos{}, 2, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	files, messages := &content.Store{Format: "Quorate"}, listStore{}
	for i, j := range jobs {
		m, err := message.DecodeHeader(j.Header)
		if err == nil {
			m.Body, err = from.node.Store.JobBody(&j)
		}
		if err != nil {
			t.Fatal(err)
		}
		messages = append(messages, openwire.Export(m, m.Destination))
		files.Jobs, files.Reader = append(files.Jobs, content.Job{ID: fmt.Sprint(j.ID, "-0"), Next: j.Due, Message: content.Ref{Position: int64(i)}}), messages
	}
	to := start(t, master.Config{Name: "new", Access: guard})
	to.User, to.Password = "admin", "pw"
	salvage := func(merge bool) {
		results, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{files}, Merge: merge})
		if err != nil || results[0].Complete() != merge {
			t.Fatalf("with Merge %t: %+v, %v", merge, results, err)
		}
	}
	salvage(false)
	wantJobsOf(t, to, "bob")
	salvage(true)
	wantJobsOf(t, to, "ann", "bob")
}

func TestMessageStaysUnlessItKeepsItsOrigin(t *testing.T) {
	users, all := access.NewUsers(), []string{"admins"}
	users.Add("admin", "pw", "admins")
	guard := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{
		{Kind: access.Queue, Pattern: ">", Read: all, Write: all, Admin: all},
		{Kind: access.Topic, Pattern: "ActiveMQ.>", Read: all, Write: all, Admin: all},
	}}}
	from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new", Access: func() *access.Guard { return guard }})
	to.User, to.Password = "admin", "pw"
	for name, original := range map[string]*wire.Destination{"permitted": queue("in"), "forbidden": topic("in")} {
		m := text(queue(name), "1")
		m.OriginalDestination = original
		from.send(m)
	}
	left := move(t, Options{From: from.Broker, To: to.Broker}).Left
	if len(left) != 1 || len(from.drain("forbidden")) != 1 || len(to.drain("permitted")) != 1 {
		t.Errorf("left %v, want only the queue forbidden", left)
	}
}

func TestApplicationCannotMigrate(t *testing.T) {
	users, apps := access.NewUsers(), []string{"apps"}
	users.Add("app", "pw", "apps")
	guard := &access.Guard{Login: users, Permissions: &access.Permissions{Default: &access.Entry{Read: apps, Write: apps, Admin: apps}}}
	from, to := start(t, master.Config{Name: "old"}), start(t, master.Config{Name: "new", Access: func() *access.Guard { return guard }})
	to.User, to.Password = "app", "pw"
	from.send(text(queue("q"), "1"))
	_, err := Run(testContext(t), Options{From: from.Broker, To: to.Broker})
	if err == nil || !strings.Contains(err.Error(), "write on: queue://"+Records) || len(from.drain("q")) != 1 {
		t.Errorf("got %v, want the missing permission and no change", err)
	}
}

func TestDeniedRemovalStrandsNoJob(t *testing.T) {
	users, root, all := access.NewUsers(), []string{"root"}, []string{"root", "mover"}
	users.Add("root", "pw", "root")
	users.Add("mover", "pw", "mover")
	guard := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{
		{Kind: access.Queue, Pattern: ">", Read: all, Write: all, Admin: root},
		{Kind: access.Queue, Pattern: "open", Admin: all},
		{Kind: access.Queue, Pattern: Records + ".>", Write: all},
		{Kind: access.Topic, Pattern: ">", Read: all, Write: all, Admin: all},
	}}}
	from, to := start(t, master.Config{Name: "old", Access: func() *access.Guard { return guard }}), start(t, master.Config{Name: "new"})
	from.User, from.Password = "root", "pw"
	for i, name := range []string{"open", "closed", "open"} {
		from.send(text(queue(name), name, wire.Property{Name: propDelay, Value: int64(hourMillis + i)}))
	}
	from.User = "mover"
	if left := move(t, Options{From: from.Broker, To: to.Broker}).Left; len(left) != 1 || len(to.drain(Waiting)) > 0 {
		t.Errorf("left %v, want one refusal and no staged job", left)
	}
	wantJobsOf(t, from, "closed")
	wantJobsOf(t, to, "open", "open")
}
