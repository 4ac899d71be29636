package edge_test

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
)

// A preemptedOutlet stays open until its channel is closed.
type preemptedOutlet chan struct{}

func (preemptedOutlet) Deliver(*broker.Delivery) {}
func (o preemptedOutlet) Close(error)            { <-o }

func TestFailedQueryReturnsAfterTheOutletIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, out := newCluster(t, master.Config{}), make(preemptedOutlet)
		c, err := k.a.Connect(broker.ConnInfo{}, out)
		check(t, err)
		k.a.CloseClients("the master is unreachable")
		synctest.Wait()
		listed := startBlocking(func(done func(error)) {
			c.Branches()
			done(nil)
		})
		if len(listed) > 0 {
			t.Error("the protocol can send the empty list to its client")
		}
		close(out)
		check(t, await(t, listed))
		c.Close()
	})
}
