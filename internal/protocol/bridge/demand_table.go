package bridge

import (
	"iter"
	"slices"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// A table holds the demands of a flow. It does no I/O. Its methods record events at the target
// broker and append the affected demands to changed. flow.applyChanges then opens and closes their subscriptions.
type table struct {
	// The connector and its two brokers.
	terms         *Terms
	name          string // name of this broker, used in the names of durable subscriptions
	target        mark   // also used in those names
	from          string // ID of the source broker
	source        string // see flow.fromCluster
	scoped        bool   // the source always lists its subscriptions, so their names can have a scope
	negotiated    bool   // see flow.negotiated
	passive       bool   // see flow.passive
	foreignTarget bool   // the target broker is not Quorate
	foreignSource bool   // the source broker is not Quorate
	noDurables    bool   // the source broker has rejectDurableConsumers

	serves       func(*wire.ConsumerInfo, message.Destination) bool // claims a consumer; false if another flow serves it
	ordinary     func(queue string, negotiated bool) bool           // see Near.Ordinary
	allExclusive func(queue string) bool                            // see Near.Exclusive

	// The demands.
	byName   map[wire.Destination][]*demand
	patterns []*demand                               // demands with wildcards, which are also in byName
	parts    map[wire.Destination][]wire.Destination // for a refused topic pattern, the parts that the source permits or already stores

	// The work for flow.applyChanges.
	changed []*demand
	joined  []joinedQueue // see flow.createQueue

	// The consumers and destinations of the target broker.
	subscribers    map[subscriber]*wire.ConsumerInfo      // the durable subscribers, served or not
	complete       bool                                   // subscribers includes those that are offline
	unserved       map[wire.ConsumerID]string             // the topics of the other subscribers, if the flow is passive
	virtual        map[wire.ConsumerID][]wire.Destination // the topics of the virtual consumers; ActiveMQ gives them the real consumer's ID
	replyAddresses map[wire.Destination]bool              // the mirrored temporary destinations; see keepsLastMember
}

// A joinedQueue is the queue of a consumer that a static wildcard serves.
type joinedQueue struct {
	demand   *demand
	consumer *wire.ConsumerInfo
	dest     wire.Destination
}

func newTable(t *Terms, name, from string, serves func(*wire.ConsumerInfo, message.Destination) bool) table {
	return table{
		terms:          t,
		name:           name,
		from:           from,
		serves:         serves,
		byName:         map[wire.Destination][]*demand{},
		parts:          map[wire.Destination][]wire.Destination{},
		subscribers:    map[subscriber]*wire.ConsumerInfo{},
		unserved:       map[wire.ConsumerID]string{},
		virtual:        map[wire.ConsumerID][]wire.Destination{},
		replyAddresses: map[wire.Destination]bool{},
	}
}

// insert adds a demand without members, whose subscription is described by info.
func (t *table) insert(info wire.ConsumerInfo) *demand {
	dest := *info.Destination
	d := &demand{
		info:      info,
		members:   map[wire.ConsumerID]member{},
		durables:  map[subscriber]member{},
		exclusive: t.isExclusive(&info, dest),
	}
	t.byName[dest] = append(t.byName[dest], d)
	if hasWildcardChar(dest.Name) {
		t.patterns = append(t.patterns, d)
	}
	t.invalidate(d)
	return d
}

// drop removes a demand from the table.
func (t *table) drop(d *demand) {
	dest := *d.info.Destination
	isDropped := func(o *demand) bool { return o == d }
	t.patterns = slices.DeleteFunc(t.patterns, isDropped)
	t.byName[dest] = slices.DeleteFunc(t.byName[dest], isDropped)
	if len(t.byName[dest]) == 0 {
		delete(t.byName, dest)
	}
}

// touch makes flow.applyChanges examine the subscription of a demand.
func (t *table) touch(d *demand) { t.changed = append(t.changed, d) }

// invalidate marks a demand for review because its consumers or the existence of its subscription
// have changed.
func (t *table) invalidate(d *demand) {
	d.stale = true
	t.touch(d)
}

// each returns all demands.
func (t *table) each() iter.Seq[*demand] {
	return func(yield func(*demand) bool) {
		for _, list := range t.byName {
			for _, d := range list {
				if !yield(d) {
					return
				}
			}
		}
	}
}

// covering returns the demands whose destination equals or covers dest.
func (t *table) covering(dest wire.Destination) []*demand {
	all := slices.Clone(t.byName[dest])
	for _, d := range t.patterns {
		if *d.info.Destination != dest && d.includes(dest) {
			all = append(all, d)
		}
	}
	return all
}

// stores reports whether the flow has a durable subscription that covers a topic.
func (t *table) stores(dest wire.Destination) bool {
	return slices.ContainsFunc(t.covering(dest), (*demand).durable)
}
