package api

import (
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/messagejson"
)

var oldestParameter = parameter{"oldest", "boolean", "If `true`, includes the send time of each item's first message."}

func listSubscriptions(c *call) (any, error) {
	s, err := c.search()
	if err != nil {
		return nil, err
	}
	all, total, err := c.s.Subscriptions(s)
	if err != nil {
		return nil, err
	}
	l := pageOf(all, total, subscriptionOf)
	c.addOldest(all, func(i int) **time.Time { return &l.Items[i].Oldest })
	return l, nil
}

// addOldest sets a field of each item to the send time of its first message, if the request asks for that.
func (c *call) addOldest(all []master.DestinationStats, field func(i int) **time.Time) {
	if c.FormValue("oldest") != "true" {
		return
	}
	var lookups sync.WaitGroup
	for i := range all {
		lookups.Go(func() { *field(i) = c.oldest(&all[i]) })
	}
	lookups.Wait()
}

// oldest returns the send time of the first message of a queue or durable subscription, or nil.
func (c *call) oldest(d *master.DestinationStats) *time.Time {
	if d.Pending == 0 {
		return nil
	}
	if d.Durable == nil {
		return messagejson.Time(c.s.Oldest(c.Context(), d.Destination).UnixMilli())
	}
	b, err := c.broker()
	if err != nil {
		return nil
	}
	page, err := b.BrowseDurable(c.Context(), d.Durable.Client, d.Durable.Name, master.Question{Most: 1, Bare: true})
	if err != nil || len(page.Messages) == 0 {
		return nil
	}
	return messagejson.Time(page.Messages[0].Message.Timestamp)
}
