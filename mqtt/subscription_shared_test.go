package mqtt

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/mqtt/wire"
)

func TestSharedSubscriptionKeepsItsBacklogAcrossStrategies(t *testing.T) {
	const filter = "$share/g/t"
	for _, virtual := range []bool{false, true} {
		inCluster(t, fmt.Sprint("virtual ", virtual), broker.Config{}, func(c *cluster) {
			login := func(virtual bool, client string) *peer {
				c.virtual = virtual
				p := c.login(c.a, client, keepSession)
				synctest.Wait()
				return p
			}
			leave := func(p *peer) {
				p.Close()
				synctest.Wait()
			}
			member := login(!virtual, "member")
			member.subscribe(1, filter)
			leave(member)
			leave(login(virtual, "member")) // without a backlog, the subscription follows its member
			if codes := login(!virtual, "other").subscribe(1, filter); codes[0] != wire.SubscribeFailed {
				c.t.Fatalf("a member with another strategy got %v", codes)
			}
			login(virtual, "publisher").publish("t", "backlog")
			leave(login(!virtual, "member"))
			login(virtual, "member").receive("t", "backlog")
		})
	}
}
