package metrics

import "github.com/quorate/quorate/internal/broker/master"

// subscriptionColumns lists the metrics of a durable subscription, apart from its balance.
var subscriptionColumns = []struct {
	name, help string
	value      func(*master.DestinationStats) uint64
}{
	{"undelivered_messages", "Pending messages, without those in flight.", func(d *master.DestinationStats) uint64 { return d.Pending - min(uint64(d.InFlight), d.Pending) }},
	{"inflight_messages", "Messages delivered and not yet acknowledged.", func(d *master.DestinationStats) uint64 { return uint64(d.InFlight) }},
	{"enqueued_total", "Messages enqueued.", func(d *master.DestinationStats) uint64 { return d.Enqueued }},
	{"dispatched_total", "Deliveries to consumers.", func(d *master.DestinationStats) uint64 { return d.Dispatched }},
	{"dequeued_total", "Messages acknowledged.", func(d *master.DestinationStats) uint64 { return d.Dequeued }},
}

// subscriptions writes the series of durable subscriptions. If there are more than maxObjects, it
// writes those with the most pending messages.
func (p *page) subscriptions(all []master.DestinationStats, maxObjects int) {
	const prefix = "activemq_subscription_"
	var list []*master.DestinationStats
	for i := range all {
		if all[i].Durable != nil {
			list = append(list, &all[i])
		}
	}
	p.single("activemq_durable_subscriptions", "Number of durable subscriptions.", float64(len(list)))
	list = p.limit(prefix, list, maxObjects)
	for _, c := range subscriptionColumns {
		each(p, prefix+c.name, c.help, list, func(d **master.DestinationStats) (labelSet, float64) { return labelsOf(*d), float64(c.value(*d)) })
	}
	p.balances(prefix, list)
}

// labelsOf returns the labels of a destination or durable subscription.
func labelsOf(d *master.DestinationStats) labelSet {
	if s := d.Durable; s != nil {
		return labels("destination", d.Destination.Name, "client", s.Client, "subscription", s.Name)
	}
	return labels("destination", d.Destination.Name)
}
