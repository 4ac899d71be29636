package solo

import (
	"fmt"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/testkit/balances"
)

// checkBalances fails the test if the message balance of a destination is wrong.
func (n *Node) checkBalances() {
	err := balances.Verify(func() map[string]*console.Balance {
		all := map[string]*console.Balance{}
		n.Broker.Each(func(d *master.DestinationStats) {
			name := d.Destination.String()
			if d.Durable != nil {
				name += fmt.Sprintf(" (%q of %q)", d.Durable.Name, d.Durable.Client)
			}
			all[name] = model.BalanceOf(d.Balance)
		})
		return all
	})
	if err != nil {
		n.t.Error(err)
	}
}
