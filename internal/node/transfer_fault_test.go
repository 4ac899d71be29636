package node

import (
	"bytes"
	"context"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A successor that cannot open its ports passes the messages on to the master after it.
func TestSuccessorWithoutPortsKeepsMessages(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	master, successor := all[0], all[1]
	master.expectElections(2)
	taken, err := net.Listen("tcp", successor.sources.Flags["mqtt"])
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	dialSTOMP(master).send("/queue/a", "kept")
	expectTransfer(t, master.Transfer(t.Context(), successor.name))
	expectQueue([]*testNode{master, all[2]}, "/queue/a", "kept")
}

// A stop does not wait for a master, although a client that it disconnects is waiting for one.
func TestStopWithoutMaster(t *testing.T) {
	t.Parallel()
	all := startEdges(t, map[string]string{"stop-timeout": "1s"}, "all", "all", "all")
	alone := all[1]
	c := alone.dial("tcp")
	c.send("/queue/a", "the master has answered the earlier requests")
	all[2].crash()
	all[0].crash()
	var subscribing sync.WaitGroup
	defer subscribing.Wait()
	defer c.Close()
	subscribing.Go(func() {
		if _, err := c.Subscribe(t.Context(), client.Spec{Destination: "/queue/a"}); err == nil {
			t.Error("a subscription has succeeded without a master")
		}
	})
	stacks := make([]byte, 16<<20)
	alone.await("the subscription waits for a master", func(console.Status) bool {
		return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("openwire.(*connection).subscribe("))
	})
	alone.Stop()
	select {
	case <-alone.Done():
	case <-time.After(pollTimeout):
		t.Fatal("the node has not stopped")
	}
}

func TestMasterThatStepsDownPassesItsMessagesOn(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	all[0].expectElections(1)
	dialSTOMP(all[0]).send("/queue/a", "kept")
	all[0].failed <- errDiskShortage
	all[0].await("the demotion", func(s console.Status) bool { return s.Role != console.Master })
	expectQueue(all[1:], "/queue/a", "kept")
}

// The clock marks the moment at which the successor proposes its term record.
func TestSuccessorThatStopsPassesTheMessagesOn(t *testing.T) {
	t.Parallel()
	var successor atomic.Pointer[Node]
	all := runPeers(t, 3, World{Now: func() time.Time {
		pc, _, _, _ := runtime.Caller(2) // the node reads the time through its wallclock.Clock
		if n := successor.Load(); n != nil && strings.HasSuffix(runtime.FuncForPC(pc).Name(), "commitTermRecord") {
			n.Stop()
		}
		return time.Now()
	}}, nil)
	all[0].expectElections(2)
	dialSTOMP(all[0]).send("/queue/a", "kept")
	successor.Store(all[1].Node)
	expectTransfer(t, all[0].Transfer(t.Context(), all[1].name))
	<-all[1].Done()
	expectQueue([]*testNode{all[0], all[2]}, "/queue/a", "kept")
}

func TestLosslessExportEndsOnlyAtAStallOrStop(t *testing.T) {
	stall := timing.Timeout(exportStall)
	for name, c := range map[string]struct{ advances, stop, want time.Duration }{
		"stall": {5 * stall, 100 * stall, 6 * stall},
		"stop":  {100 * stall, 3 * stall, 3*stall + timing.Timeout(exportTimeout)},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, began := &Node{stopAsked: make(chan struct{})}, time.Now()
			defer time.AfterFunc(c.stop, func() { close(n.stopAsked) }).Stop()
			applied := func() uint64 { return uint64(min(time.Since(began), c.advances)) }
			n.whileAdvancing(t.Context(), applied, func(ctx context.Context) { <-ctx.Done() })
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: the export has ended after %v, want %v", name, got, c.want)
			}
		})
	}
}

// An unreadableStore fails every read of stored messages.
type unreadableStore struct{ *store.Store }

func (unreadableStore) Load(store.QueueID, store.Pos, int, int) ([]store.Stored, error) {
	return nil, store.ErrCorrupt
}

func TestUnreadableNotesDoNotHoldUpATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connect := func(b *master.Broker) broker.FullConn {
			c, err := b.Connect(broker.ConnInfo{ClientID: "c"}, solo.Idle{})
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		first := solo.Start(t, master.Config{})
		if err := connect(first.Broker).Note("c", "note", nil); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		first.Broker.Stop(broker.ErrUnknown)

		r := &masterRole{broker: master.New(master.Config{Store: unreadableStore{first.Store}})}
		if err := r.broker.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		defer r.broker.Stop(broker.ErrUnknown)
		c, ended := connect(r.broker), make(chan struct{})
		r.stopExpiry = func() {
			_, _ = c.Notes("c") // the expiry of a session waits here
			close(ended)
		}
		began, limit := time.Now(), timing.Timeout(exportTimeout)
		go r.stopBridgesAndExpiry()
		select {
		case <-ended:
			if waited := time.Since(began); waited < limit {
				t.Errorf("the wait for the notes has ended after only %v", waited)
			}
		case <-time.After(2 * limit):
			t.Error("the transfer still waits for the notes")
		}
	})
}

// The applied index of a deposed master follows its successor, so it cannot end a hung export.
func TestExportEndsWithTheLeadership(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	r := &masterRole{n: all[0].Node, term: all[0].replica.Status().Term}
	ctx, cancel := r.whileLeading(t.Context())
	defer cancel()
	dialSTOMP(all[0]).send("/queue/a", "the node still leads")
	if ctx.Err() != nil {
		t.Fatal("the context has ended at the master")
	}
	promote(all[1], all)
	eventually(t, "the context has ended", func() bool { return ctx.Err() != nil })
}
