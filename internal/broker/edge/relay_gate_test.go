package edge_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/testkit/seed"
)

// resumeAfterHandover transfers to a new master whose gate is still closed, and holds its log.
func (k *cluster) resumeAfterHandover(t *testing.T) {
	t.Helper()
	_, err := k.Broker.HandOver(t.Context())
	check(t, err)
	k.EndTerm()
	k.BeginTerm()
	synctest.Wait()
	k.Hold(true, false)
}

// The held log stands for the time that many connections take to restore.
func TestSlowRestoreKeepsConnectionsAndBacklogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, withPolicy(func(p *policy.Policy) { p.PendingLimit = 1 }))
		c := k.connect(k.a, "reader")
		check(t, c.subscribe(broker.Spec{Destination: topic("t"), Pull: true}).Flow(100, -1, func() {}))
		c.alive()
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
		c.send(nil, stored(topic("t"), "1"), stored(topic("t"), "2"), stored(topic("t"), "3"))
		k.resumeAfterHandover(t)
		time.AfterFunc(20*time.Second, func() { k.Hold(false, false) })
		k.OpenGate()
		c.expect("1", "2", "3")
	})
}

func TestEdgeThatGivesUpAtTheGateLeavesTheBacklogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		info, spec := broker.ConnInfo{ID: "ID:c", Resumes: true}, broker.Spec{ID: "s", Destination: topic("t")}
		c, err := dial(t, k.a, info)
		check(t, err)
		c.subscribe(spec)
		w := k.connect(k.b, "writer")
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
		w.send(nil, stored(topic("t"), "1"))
		k.resumeAfterHandover(t)
		k.Hold(false, false)
		k.a.CloseClients("there is no master")
		await(t, c.closed)
		c.Conn.Close()
		k.OpenGate()
		c, err = dial(t, k.b, info)
		check(t, err)
		c.subscribe(spec)
		c.expect("1")
	})
}

func TestLongTransactionIsReplayedBehindASlowSend(t *testing.T) {
	if !seed.Long() {
		t.Skip("make suite NAME=store runs this large test")
	}
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		k.connect(k.b, "reader").subscribe(broker.Spec{Destination: topic("t"), Pull: true})
		c := k.connect(k.a, "writer")
		tx := c.begin()
		c.send(tx, stored(topic("t"), "waits for its tag"))
		for i := range 66_000 {
			check(t, c.Send(broker.Producer{}, volatile(topic("unread"), numbered(i)), tx, nil))
		}
		c.alive()
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
		k.resumeAfterHandover(t)
		var opening sync.WaitGroup
		opening.Go(k.OpenGate)
		for range 10 {
			time.Sleep(50 * time.Millisecond)
			k.CommitHeld(1000)
		}
		k.Hold(false, false)
		opening.Wait()
		check(t, finish(t, tx.Commit))
	})
}
