package metrics

import (
	"iter"
	"slices"

	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/master"
)

// totals writes the message counts of the whole broker, by reason. It includes reasons with a count
// of 0, because Prometheus's increase() misses the first increment of a series that did not exist
// before.
func (p *page) totals(b *master.Scope) {
	totals := b.Totals()
	var exits, others []ledger.Reason
	for r := range ledger.Reasons() {
		if r.IsExit() {
			exits = append(exits, r)
		} else {
			others = append(others, r)
		}
	}
	count := func(r *ledger.Reason) (labelSet, float64) {
		return labels("reason", r.String()), float64(totals.Count(*r))
	}
	each(p, "activemq_broker_exits_total", "Messages that left a queue or subscription since this node became master, by reason.", exits, count)
	each(p, "activemq_broker_not_enqueued_total", "Messages that were confirmed and not enqueued since this node became master, by reason.", others, count)
}

// limit returns the destinations that get their own series, and writes the number of omitted
// destinations.
func (p *page) limit(prefix string, list []*master.DestinationStats, maxObjects int) []*master.DestinationStats {
	omitted := max(len(list)-maxObjects, 0)
	if omitted > 0 {
		slices.SortStableFunc(list, busiest)
		list = list[:maxObjects]
	}
	p.single(prefix+"series_left_out", "Destinations that are omitted because there are more than max_objects.", float64(omitted))
	return list
}

// A labelledBalance is the balance of one destination with the labels of its series.
type labelledBalance struct {
	labels labelSet
	*ledger.Balance
}

// balances writes the balance of each destination.
func (p *page) balances(prefix string, list []*master.DestinationStats) {
	all := make([]labelledBalance, len(list))
	for i, d := range list {
		all[i] = labelledBalance{labelsOf(d), &d.Balance}
	}
	each(p, prefix+"balance_enqueued_total", "Messages that were enqueued, including those that were pending when this node became master.", all,
		func(b *labelledBalance) (labelSet, float64) { return b.labels, float64(b.Enqueued) })
	each(p, prefix+"balance_pending", "Messages that were enqueued and have not left.", all,
		func(b *labelledBalance) (labelSet, float64) { return b.labels, float64(b.Pending) })
	each(p, prefix+"balance_unaccounted", "Enqueued messages minus pending messages and all exits. It is 0 while no message moves.", all,
		func(b *labelledBalance) (labelSet, float64) { return b.labels, float64(b.Unaccounted()) })
	p.byReason(prefix+"exits_total", "Messages that left, by reason.", all, ledger.Balance.Exits)
	p.byReason(prefix+"not_enqueued_total", "Messages that were confirmed and not enqueued, by reason.", all, ledger.Balance.NotEnqueued)
}

// byReason writes a series for each destination and each reason that has occurred there.
func (p *page) byReason(name, help string, all []labelledBalance, counts func(ledger.Balance) iter.Seq2[ledger.Reason, uint64]) {
	var samples []sample
	for _, b := range all {
		for reason, n := range counts(*b.Balance) {
			samples = append(samples, sample{slices.Concat(b.labels, labels("reason", reason.String())), float64(n)})
		}
	}
	p.metric(name, help, samples)
}
