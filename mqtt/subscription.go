package mqtt

import (
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/mqtt/wire"
)

// A subscription is to one topic filter.
type subscription struct {
	filter string
	qos    byte // with which it began: its place has that in its name
	place
	noLocal bool        // not what the client publishes
	flipped bool        // noLocal is the opposite of what the durable subscription was created with
	firstID uint16      // of its range of packet identifiers, see identifiers.go; 0: it has none
	noted   string      // see session.go
	member  bool        // that the client takes part in a shared subscription is noted
	resumed bool        // it comes from the stored session
	closed  atomic.Bool // nothing of it is written any more

	// Guarded by conversation.mu.
	wanted      byte   // QoS by now
	id          uint32 // that the client has given it; 0: none
	asPublished bool   // messages are marked as retained if they were published so

	omitsOwn bool        // No Local of a subscription that is not stored; the broker applies that of the others
	highest  uint64      // number of a stored message that was delivered
	former   []formerQoS // see qos.go
	flow

	// See replace.go. Guarded by conversation.mu.
	overlap  *overlap
	replaced bool

	acknowledges atomic.Bool // the client may have a message of it with QoS 1 or 2

	// While the subscription begins, messages wait for the retained ones, which are older. Guarded by conversation.mu.
	beginning bool
	early     []*parcel
	owing     owing

	// calls is held during Settle and Close, of which the broker takes one at a time.
	calls sync.Mutex
	sub   *broker.Subscription // nil before it has begun
}

// newSubscription returns one that has not begun.
func (c *conversation) newSubscription(filter string, qos byte) *subscription {
	if c.version >= wire.V5 && strings.HasPrefix(filter, share) {
		return c.newShared(filter, qos)
	}
	return &subscription{filter: filter, qos: qos, place: c.names.place(c.clientID, filter, qos, c.lasting)}
}

// remembered returns the subscriptions that the client's session has in the broker.
func (c *conversation) remembered() []*subscription { return c.storedSubscriptions(c.names.virtual) }

// storedSubscriptions returns the client's durable subscriptions, and its queues of virtual topics if queues is set.
func (c *conversation) storedSubscriptions(queues bool) (all []*subscription) {
	for _, d := range c.bc.OwnDurables() {
		if filter, qos, ok := ofDurable(d.Name); ok {
			all = append(all, &subscription{filter: filter, qos: qos, place: place{from: message.Destination{Kind: message.Topic, Name: d.Topic}, durable: d.Name}, noLocal: d.NoLocal})
		}
	}
	if !queues {
		return all
	}
	for _, name := range c.bc.QueuesWith(queuesOf(c.clientID)) {
		if filter, qos, ok := ofQueue(c.clientID, name); ok {
			all = append(all, &subscription{filter: filter, qos: qos, place: place{from: message.Destination{Kind: message.Queue, Name: name}}})
		}
	}
	return all
}

// subscribe answers a SUBSCRIBE, filter by filter.
func (c *conversation) subscribe(p *wire.Subscribe) error {
	ack := &wire.Suback{Kind: wire.TypeSuback, ID: p.ID}
	known, refused := make([]bool, len(p.Filters)), make([]bool, len(p.Filters))
	if p.Properties.Has(wire.SubscriptionID) && len(p.Properties.SubscriptionIDs) > 1 {
		return wrong(badSequence, "a SUBSCRIBE has more than one subscription identifier [MQTT5 3.8.2.1.2]")
	}
	for i, f := range p.Filters {
		c.mu.Lock()
		known[i] = c.mu.subs[f.Topic] != nil
		c.mu.Unlock()
		if err := checkFilter(f.Topic); err != nil {
			return err // as with ActiveMQ
		}
		if c.version >= wire.V5 && strings.HasPrefix(f.Topic, share) {
			if f.NoLocal {
				return wrong(badSequence, "topic filter %.100q: a shared subscription cannot have No Local [MQTT-3.8.3-4]", f.Topic)
			}
			f.QoS = min(f.QoS, 1) // what one member does not finish goes to another one
		}
		code := wire.Code(f.QoS)
		if err := c.take(f, p.Properties); err != nil {
			if silent(err) {
				return err
			}
			c.opt.Logger.Warn("MQTT subscription refused", "client", c.clientID, "remote", c.remote, "filter", f.Topic, "error", err)
			refused[i] = true
			switch {
			case c.version >= wire.V5:
				code = codeIn(wire.TypeSuback, err)
			case c.version > wire.V31: // which has no word for it
				code = wire.SubscribeFailed
			}
		}
		ack.Codes = append(ack.Codes, code)
	}
	if err := c.logged(); err != nil {
		return err
	}
	c.mu.Lock()
	all := make([]*subscription, len(p.Filters))
	for i, f := range p.Filters {
		if !refused[i] {
			all[i] = c.mu.subs[f.Topic]
		}
	}
	c.mu.Unlock()
	var now, later []introduction
	for i, f := range p.Filters {
		s := all[i]
		if s == nil {
			continue
		}
		in := introduction{sub: s}
		if again := known[i] && f.RetainHandling == 1; !again && f.RetainHandling != 2 {
			in.retained = c.retained(s)
		}
		if known[i] || in.retained != nil {
			later = append(later, in)
		} else {
			now = append(now, in)
		}
	}
	c.push(item{packet: ack, answer: true})
	for _, in := range now {
		c.introduce(in)
	}
	if len(later) > 0 {
		c.Work.Go(func() { // the client may have to acknowledge some of them before there is room for more
			c.introducing.Lock()
			defer c.introducing.Unlock()
			for _, in := range later {
				c.introduce(in)
			}
		})
	}
	return nil
}

// maxIntroduced is how many bytes of retained messages may wait for a client. The others stay in the store.
const maxIntroduced = 1 << 20

// An introduction is what a subscription begins with.
type introduction struct {
	sub      *subscription
	retained iter.Seq2[broker.Retained, error] // nil: none
}

// retained returns the retained messages for a subscription, nil if there are none.
func (c *conversation) retained(s *subscription) iter.Seq2[broker.Retained, error] {
	if s.group != "" { // [MQTT-4.8.2]
		return nil
	}
	return c.bc.Retained(c.names.place(c.clientID, s.filter, 0, false).from)
}

// introduce sends the retained messages of a subscription, and then what came since it began [MQTT-3.3.1-6].
func (c *conversation) introduce(in introduction) {
	s := in.sub
	if in.retained != nil {
		if err := c.presentAll(in); silent(err) {
			c.lose(err)
			return
		} else if err != nil {
			c.opt.Logger.Warn("An MQTT client has not got its retained messages", "client", c.clientID, "filter", s.filter, "error", err)
		}
	} else {
		c.presented(s)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handEarly(s)
}

// handEarly passes on the messages that have waited for the retained messages. mu is held.
func (c *conversation) handEarly(s *subscription) {
	for _, p := range s.early {
		c.hand(p)
	}
	s.beginning, s.early = false, nil
}

// presentAll sends the retained messages of a subscription, unless the connection or the subscription ends meanwhile.
func (c *conversation) presentAll(in introduction) error {
	s, first := in.sub, true
	for m, err := range in.retained {
		if err != nil {
			return err
		}
		if m.Recent && s.live() || hidden(s.filter, c.names.name(m.Destination)) {
			continue
		}
		if first {
			c.owe(s)
			first = false
		}
		if !c.present(s, m.Message) {
			return nil
		}
	}
	c.presented(s)
	return nil
}

// live reports whether a subscription gets what is published while it is there, and no message that was on its way before.
func (s *subscription) live() bool { return s.durable == "" && s.from.Kind == message.Topic }

// present sends a retained message, when there is room for it. It reports whether to go on.
func (c *conversation) present(s *subscription, m *message.Message) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.mu.introduced >= maxIntroduced && !c.Broken && !s.closed.Load() {
		c.Room.Wait()
	}
	if c.Broken || s.closed.Load() {
		return false
	}
	if !slices.ContainsFunc(s.early, func(p *parcel) bool { return p.message.ID == m.ID }) {
		c.mu.introduced += m.Size()
		p := &parcel{sub: s, message: m, retained: true, qos: min(s.wanted, qualityFor(m))}
		if p.qos > 0 && s.owing.noted {
			p.owed = true
			s.owing.unread++
		}
		c.hand(p)
	}
	return true
}

// waits reports whether messages of a subscription with a QoS wait for a client that is away.
func waits(qos byte) bool { return qos > 0 }

// take begins the subscription to a filter. One to the same filter goes on, with all that waits for the client [MQTT-3.8.4-3]. A subscription
// is replaced only if it is not stored and has to be stored now.
func (c *conversation) take(f wire.Filter, p *wire.Properties) error {
	if c.version >= wire.V5 && strings.HasPrefix(f.Topic, share) {
		if err := checkShared(f); err != nil {
			return err
		}
	}
	c.mu.Lock()
	old := c.mu.subs[f.Topic]
	c.mu.Unlock()
	if old != nil && !(c.lasting && old.live() && waits(f.QoS)) {
		if err := c.changeQoS(old, f.QoS); err != nil {
			return err
		}
		old.setNoLocal(f.NoLocal)
		c.identify(old, f, p)
		c.reserve(old)
		return c.remember(old)
	}
	s := c.newSubscription(f.Topic, f.QoS)
	s.beginning, s.noLocal = true, f.NoLocal
	c.identify(s, f, p)
	if old != nil {
		return c.replace(old, s)
	}
	if err := c.mayStore(s); err != nil {
		return err
	}
	return c.beginNew(s)
}

// beginNew is begin for a subscription that the client has just requested.
func (c *conversation) beginNew(s *subscription) error {
	err := c.begin(s)
	if err != nil && !silent(err) {
		c.disclaim(s)
	}
	return err
}

// setNoLocal changes No Local of a subscription.
func (s *subscription) setNoLocal(on bool) {
	s.flipped = s.flipped != (s.noLocal != on)
	s.noLocal = on
	if s.sub != nil {
		s.sub.SetNoLocal(on)
	}
}

// identify gives a subscription what may change with each SUBSCRIBE.
func (c *conversation) identify(s *subscription, f wire.Filter, p *wire.Properties) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.wanted, s.asPublished = f.QoS, f.AsPublished
	c.applyOptions(s)
	if s.id = 0; p.Has(wire.SubscriptionID) {
		s.id = p.SubscriptionIDs[0]
	}
}

// applyOptions derives the state that depends on the options of a subscription. mu is held.
func (c *conversation) applyOptions(s *subscription) {
	s.omitsOwn = s.noLocal && s.live()
	if s.qos > 0 || s.wanted > 0 {
		s.acknowledges.Store(true)
	}
	c.setPrefetch(s)
}

// begin lets messages come.
func (c *conversation) begin(s *subscription) error {
	c.reserve(s)
	if err := c.remember(s); err != nil {
		return err
	}
	if s.group != "" {
		return c.join(s)
	}
	if err := c.open(s); err != nil {
		return err
	}
	if err := c.clearDeparted(s); err != nil {
		return err
	}
	return c.changeQoS(s, s.wanted)
}

func (c *conversation) open(s *subscription) error {
	c.mu.Lock()
	if c.mu.subs == nil {
		c.mu.subs = make(map[string]*subscription, 1)
	}
	c.mu.subs[s.filter] = s
	c.applyOptions(s)
	c.mu.Unlock()
	spec := broker.Spec{Destination: s.from, DurableName: s.durable, Group: s.group, Prefetch: c.opt.Prefetch, Retroactive: true, Resumed: s.resumed, NoLocal: s.durable != "" && s.noLocal != s.flipped, Value: s}
	sub, err := c.bc.Subscribe(spec)
	for tries := 0; broker.KindOf(err) == broker.KindInUse && tries < 1000; tries++ {
		select { // an earlier connection of the client is about to let go, or the last member of a shared one has left
		case <-time.After(10 * time.Millisecond):
			sub, err = c.bc.Subscribe(spec)
		case <-c.Over:
			err = broker.ErrNotMaster
		}
	}
	if err != nil {
		c.remove(s)
		return err
	}
	sub.SetNoLocal(s.noLocal)
	s.calls.Lock()
	s.sub = sub
	s.calls.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	s.source = sub
	c.setPrefetch(s)
	return nil
}

func (c *conversation) remove(s *subscription) {
	s.closed.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.subs[s.filter] == s {
		delete(c.mu.subs, s.filter)
	}
	c.handEarly(s) // the writer drops them
	c.Room.Broadcast()
}

// forget ends a subscription, with all that waits for it.
func (c *conversation) forget(s *subscription) error {
	c.remove(s)
	s.calls.Lock()
	if s.sub != nil {
		s.sub.Close(nil)
	}
	s.calls.Unlock()
	if s.noted != "" && c.logged() == nil { // it may be on its way
		c.bc.Forget(c.clientID, []string{s.noted}, nil)
	}
	c.forgetFormer(s, func(formerQoS) bool { return true })
	c.mu.Lock()
	s.owing.unread = 0
	c.mu.Unlock()
	c.presented(s)
	switch {
	case s.group != "":
		return c.part(s)
	case s.durable != "":
		return c.outcome(func(done func(error)) { c.bc.RemoveDurable(c.clientID, s.durable, done) })
	case s.from.Kind == message.Queue:
		return c.outcome(func(done func(error)) { c.bc.Delete(s.from, done) })
	}
	return nil
}

// outcome waits until the broker has done something, or the connection is over.
func (c *conversation) outcome(do func(done func(error))) error {
	ended := make(chan error, 1)
	do(func(err error) { ended <- err })
	select {
	case err := <-ended:
		return err
	case <-c.Over:
		return broker.ErrNotMaster
	}
}

// unsubscribe answers an UNSUBSCRIBE. That there was no such subscription is no fault [MQTT-3.10.4-5].
func (c *conversation) unsubscribe(p *wire.Unsubscribe) error {
	ack := &wire.Suback{Kind: wire.TypeUnsuback, ID: p.ID}
	for _, filter := range p.Filters {
		if err := checkFilter(filter); err != nil {
			return err
		}
		code := wire.NoSubscriptionExisted
		for _, key := range []string{filter + splitSuffix, filter} {
			c.mu.Lock()
			s := c.mu.subs[key]
			c.mu.Unlock()
			if s == nil {
				continue
			}
			err := c.forget(s)
			if silent(err) {
				return err
			}
			if code = codeIn(wire.TypeUnsuback, err); err != nil {
				c.opt.Logger.Warn("An MQTT subscription has left something behind", "client", c.clientID, "filter", filter, "error", err)
			}
		}
		ack.Codes = append(ack.Codes, code)
	}
	if err := c.logged(); err != nil {
		return err
	}
	c.push(item{packet: ack, answer: true})
	return nil
}
