package node

import (
	"bytes"
	"errors"
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/console"
)

// A successor that cannot open its ports passes the messages on to the master after it.
func TestSuccessorWithoutPortsKeepsMessages(t *testing.T) {
	t.Parallel()
	c := newHandoverCluster(t, nil)
	c.undisturbed(2, func(master, queue string) error {
		var successor string
		for name := range c.nodes {
			if name != master {
				successor = name
			}
		}
		taken, err := net.Listen("tcp", c.mqtt[successor])
		if err != nil {
			return errors.Join(errDisturbed, err)
		}
		defer taken.Close()
		defer c.nodes[successor].replica.SetUnfit("", 0)
		if err := c.dial(master).send(queue, "kept"); err != nil {
			return err
		}
		earlier := c.nodes[master].lastTransfer.Load()
		if err := c.nodes[master].Transfer(t.Context(), successor); err != nil {
			t.Log(err) // the successor may have resigned already
		}
		err = c.expect(queue, "kept")
		// An election that precedes the transfer also leads to two new terms, but without a handover.
		if h := c.nodes[master].lastTransfer.Load(); err != nil && (h == earlier || wasDisturbed(h) || wasDisturbed(c.nodes[successor].lastTransfer.Load())) {
			return errors.Join(errDisturbed, err)
		}
		return err
	})
}

// A stop does not wait for a master, although a client that it disconnects is waiting for one.
func TestStopWithoutMaster(t *testing.T) {
	t.Parallel()
	repeatIfStalled(t, func(t testing.TB) {
		all := byRole(startEdges(t, map[string]string{"stop-timeout": "1s"}, "all", "all", "all"))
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
		case <-time.After(edgeTimeout):
			t.Fatal("the node has not stopped")
		}
	})
}
