package migrate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

func TestDamagedBrokerProvesNoArrival(t *testing.T) {
	for _, place := range []*wire.Destination{queue("q"), topic("t")} {
		from, to, o := startBrokers(t)
		ctx := testContext(t)
		from.pending("c", "s", "t")
		from.fill(place, 1)
		to.fill(queue("other"), 1)
		if !runUntilKilled(t, o, "sent", 1) {
			t.Fatal("the run was not interrupted")
		}
		take := func() []string { return append(to.drain("q"), to.pending("c", "s", "t")...) }
		take() // the damage destroys the message
		to.node.Holes.Store(1)
		_, resumed := Run(ctx, o)
		for _, err := range []error{resumed, to.node.Broker.Purge(ctx, "other")} {
			if !strings.Contains(fmt.Sprint(err), "damaged messages") {
				t.Fatalf("%s: got %v, want a refusal", place.Name, err)
			}
		}
		if err := to.node.Broker.Purge(master.WithReview(ctx, &master.Review{Force: true}), Records); err != nil {
			t.Fatal(err)
		}
		if move(t, o); len(take()) != 1 {
			t.Errorf("%s: the message has not moved again", place.Name)
		}
	}
}

func TestDamagedBrokerProvesNoImport(t *testing.T) {
	to := start(t, master.Config{})
	to.node.Holes.Store(1)
	store := &content.Store{Reader: listStore{to.client("").assignID(text(queue("q"), "m"))},
		Backlogs: []*content.Backlog{{Queue: "q", Messages: []content.Ref{{}}}}}
	for _, repeated := range []bool{false, true} {
		if _, err := Import(testContext(t), ImportOptions{To: to.Broker, Stores: []*content.Store{store}}); (err != nil) != repeated {
			t.Errorf("repeated %t: %v", repeated, err)
		}
	}
}
