package jolokia

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/webaccess"
)

const domain = webaccess.BrokerDomain

// A view is the broker state that the requests of one bulk request share. Each list is loaded from
// the broker on first use and then cached.
type view struct {
	ctx  context.Context
	s    *model.Session
	b    *master.Scope // nil if this node is not the master
	st   console.Status
	self name // the name of the broker's MBean

	lists struct {
		destinations []master.DestinationStats
		consumers    []master.ConsumerStats
		connections  []master.ConnStats
		producers    []master.ProducerStats
		subscribers  []*subscriber

		uniqueNames  map[message.Destination]string // for destinations whose encoded names collide
		byUniqueName map[string]message.Destination
	}

	exchange *budget.Exchange // has the memory of the lists and of browsed messages
	short    error            // a list is missing for lack of memory, so the remaining requests fail
}

func newView(ctx context.Context) view {
	v := view{ctx: ctx, s: model.From(ctx)}
	v.refresh()
	v.self = name{domain: domain, keys: []property{{"type", "Broker"}, {"brokerName", encode(v.st.Broker)}}}
	return v
}

// refresh discards the cached state.
func (v *view) refresh() {
	v.st = v.s.Status()
	v.b, _ = v.s.Serving() // nil on a slave
	v.lists = view{}.lists
}

// reserveList waits for the memory of a result that may include all MBeans. If it reports false, it has set v.short.
func (v *view) reserveList() bool {
	if v.short == nil {
		v.short = v.exchange.ReserveList(budget.Browse)
	}
	return v.short == nil
}

func cachedList[T any](v *view, list *[]T, read func(*master.Scope) []T) []T {
	if *list == nil && v.b != nil && v.reserveList() {
		*list = read(v.b)
	}
	return *list
}

func (v *view) destinations() []master.DestinationStats {
	return cachedList(v, &v.lists.destinations, (*master.Scope).Destinations)
}
func (v *view) consumers() []master.ConsumerStats {
	return cachedList(v, &v.lists.consumers, (*master.Scope).Consumers)
}
func (v *view) connections() []master.ConnStats {
	return cachedList(v, &v.lists.connections, (*master.Scope).Connections)
}
func (v *view) producers() []master.ProducerStats {
	return cachedList(v, &v.lists.producers, (*master.Scope).Producers)
}

// connection returns the connection with an id, or nil if it has closed.
func (v *view) connection(id string) *master.ConnStats {
	c, err := v.b.Connection(id)
	if err != nil {
		return nil
	}
	return &c
}

// kinds maps destination kinds to ActiveMQ's values of destinationType.
var kinds = map[message.Kind]string{message.Queue: "Queue", message.Topic: "Topic", message.TempQueue: "TempQueue", message.TempTopic: "TempTopic"}

func (v *view) destinationName(d message.Destination) name {
	return v.self.with("destinationType", kinds[d.Kind], "destinationName", v.destinationKey(d))
}

// findBean returns the named MBean, or nil.
func (v *view) findBean(n *name) *bean {
	if b := v.destination(n); b != nil {
		return b
	}
	if b := v.subscriber(n); b != nil {
		return b
	}
	for b := range v.matching(n) {
		return &b
	}
	return nil
}

// destination looks up the MBean of a queue or topic directly, without scanning all destinations.
func (v *view) destination(n *name) *bean {
	kind, _ := n.value("destinationType")
	text, exists := n.value("destinationName")
	if !exists || len(n.keys) != 4 || v.b == nil {
		return nil
	}
	d := message.Destination{Name: strings.NewReplacer("&qe;", "?", "&amp;", "=", "&ast;", "*").Replace(text)}
	for k, word := range kinds {
		if word == kind {
			d.Kind = k
		}
	}
	own := v.destinationName(d)
	if !n.matches(&own) {
		return nil
	}
	s, exists := v.b.Destination(d)
	if !exists {
		return nil // if the encoding changed the name, the caller's scan finds the destination
	}
	return &bean{own, classOf(d.Kind), &s}
}

// subscriber looks for the MBean of a subscriber among those of the destination in its name.
func (v *view) subscriber(n *name) *bean {
	if endpoint, _ := n.value("endpoint"); endpoint != "Consumer" {
		return nil
	}
	ofDestination := name{domain: n.domain, keys: slices.DeleteFunc(slices.Clone(n.keys), func(p property) bool {
		return slices.Contains([]string{"endpoint", "clientId", "consumerId"}, p.key)
	})}
	d := v.destination(&ofDestination)
	if d == nil {
		return nil
	}
	for _, s := range v.subscribersOf(d.subject.(stats).Destination) {
		if own := v.subscriptionName(s); n.matches(&own) {
			return &bean{own, &subscriptionClass, s}
		}
	}
	return nil
}

// A source yields the MBeans of one kind. All of them have the source's keys, so a pattern that
// cannot match those keys skips the source.
type source struct {
	keys  []property // an empty value matches any value
	beans func(v *view, yield func(bean) bool)
}

// sources holds all sources in listing order.
var sources []source

func init() { // an init function avoids an initialization cycle
	sources = slices.Concat(brokerSources, clientSources, networkSources, serviceSources, javaSources)
}

// mayMatch reports whether a pattern can match any bean of the source.
func (s *source) mayMatch(n *name) bool {
	if len(n.keys) > len(s.keys) || len(n.keys) < len(s.keys) && !n.open {
		return false
	}
	return !slices.ContainsFunc(n.keys, func(p property) bool {
		i := slices.IndexFunc(s.keys, func(own property) bool { return own.key == p.key })
		return i < 0 || s.keys[i].value != "" && !webaccess.Glob(p.value, s.keys[i].value)
	})
}

// matching yields the MBeans that match a pattern. Each bean is valid only until the next one is
// yielded.
func (v *view) matching(n *name) iter.Seq[bean] {
	return func(yield func(bean) bool) {
		if n.pattern() && !v.reserveList() {
			return
		}
		seen := nameSet{}
		for i := range sources {
			if !sources[i].mayMatch(n) {
				continue
			}
			more := true
			sources[i].beans(v, func(b bean) bool {
				if n.matches(&b.name) && seen.add(&b.name) {
					more = yield(b)
				}
				return more
			})
			if !more {
				return
			}
		}
	}
}

// names collects the names of beans.
func names(all iter.Seq[bean]) []name {
	out := []name{}
	for b := range all {
		b.name.keys = slices.Clone(b.name.keys)
		out = append(out, b.name)
	}
	return out
}

// search handles a search request.
func (a *responder) search(r *request) (any, error) {
	if err := a.s.May(model.Monitor, "search"); err != nil {
		return nil, err
	}
	n, err := parseBean(r.MBean)
	if err != nil {
		return nil, err
	}
	if err := a.checkModified(r, false); err != nil {
		return nil, err
	}
	out := []string{}
	for b := range a.matching(&n) {
		out = append(out, a.formatName(&b.name))
	}
	return out, nil
}
