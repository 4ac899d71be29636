package node

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// A stop ends the wait for LDAP, and the ports stay closed.
func TestStopEndsWaitForPermissions(t *testing.T) {
	w := watch(t, map[string]string{"activemq.xml": fmt.Sprintf(directoryFile, "a", "127.0.0.1:1", "queue")}) // the test sends no query
	synctest.Test(t, func(t *testing.T) {
		w.n.stopAsked = make(chan struct{})
		time.AfterFunc(time.Second, func() { close(w.n.stopAsked) })
		e, began := &edgeRole{n: w.n}, time.Now()
		if e.openPorts(t.Context()); e.ports != nil || time.Since(began) != time.Second {
			t.Errorf("the wait has ended after %v, with the ports %v", time.Since(began), e.ports)
		}
	})
}

// A stop ends the wait for the transfer of an operator's drain, because it has a shorter time limit.
func TestStopInterruptsTransferOfDrain(t *testing.T) {
	t.Parallel()
	master := startEdges(t, map[string]string{"drain-delay": "1h", "stop-timeout": "1h"}, "all", "all", "all")[0]
	master.dial("stomp") // the stop waits for the load balancers because of this client
	blocker := transferRequest{to: 1 << 40, done: make(chan error)}
	master.transfers <- blocker // the role loop blocks until its refusal is received
	defer func() { <-blocker.done }()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		d := drainer{edgeRole: master.edge.Load(), plan: drainPlan{transfer: time.Hour}}
		d.transferLeadership(t.Context())
	}()
	master.Stop()
	select {
	case <-ended:
	case <-time.After(pollTimeout):
		t.Error("the drain still waits for its transfer")
	}
}
