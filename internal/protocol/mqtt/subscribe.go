package mqtt

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/mqtt"
)

// A filterEdit is one filter of a SUBSCRIBE or UNSUBSCRIBE.
type filterEdit struct {
	edit
	old, sub *subscription // before and after the change; either may be nil
	notes    []string      // the notes of sub
	retained bool          // the client asks for the retained messages
	owed     bool          // see pendingRetained
}

func (c *connection) commitFilters(all []*filterEdit) error {
	edits := make([]*edit, len(all))
	for i, e := range all {
		edits[i] = &e.edit
	}
	return c.commitEdits(edits)
}

// subscribe handles a SUBSCRIBE packet: it plans the filters, commits them together, and starts them.
func (c *connection) subscribe(p *wire.Subscribe) error {
	if err := c.checkSubscribe(p); err != nil {
		return err
	}
	last := map[string]int{} // the last options of a repeated filter apply
	for i, f := range p.Filters {
		last[f.Topic] = i
	}
	var edits []*filterEdit
	byIndex := make([]*filterEdit, len(p.Filters))
	for i, f := range p.Filters {
		if last[f.Topic] == i {
			e := &filterEdit{old: c.subscription(f.Topic)}
			if e.refusal = c.planFilter(e, f, p.Properties); isFailover(e.refusal) {
				return e.refusal
			}
			edits, byIndex[i] = append(edits, e), e
		}
	}
	if err := c.commitFilters(edits); err != nil {
		return err
	}
	starts, err := c.startFilters(edits)
	if err != nil {
		return err
	}
	ack := &wire.Suback{Kind: wire.TypeSuback, ID: p.ID}
	for _, f := range p.Filters {
		code := wire.Code(f.QoS)
		if err := byIndex[last[f.Topic]].refusal; err != nil {
			c.opt.Logger.Warn("MQTT subscription refused", "client", c.clientID, "remote", c.remote, "filter", f.Topic, "error", err)
			switch {
			case c.version >= wire.V5:
				code = codeIn(wire.TypeSuback, err)
			case c.version > wire.V31:
				code = wire.SubscribeFailed
			case broker.KindOf(err) != broker.KindSecurity: // MQTT 3.1 has no failure code, and hides only a missing permission [MQTT 3.1 SUBSCRIBE]
				return err
			}
		}
		ack.Codes = append(ack.Codes, code)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(item{packet: ack, answer: true})
	c.startDeliveries(starts)
	return nil
}

// checkSubscribe returns an error that ends the connection, and adjusts the options that the server decides.
func (c *connection) checkSubscribe(p *wire.Subscribe) error {
	if p.Properties.Has(wire.SubscriptionID) && len(p.Properties.SubscriptionIDs) > 1 {
		return protocolErrorf(badSequence, "a SUBSCRIBE has more than one subscription identifier [MQTT5 3.8.2.1.2]")
	}
	for i := range p.Filters {
		f := &p.Filters[i]
		if err := checkFilter(f.Topic); err != nil {
			return err // as ActiveMQ does
		}
		shared := strings.HasPrefix(f.Topic, sharePrefix)
		if shared && f.NoLocal {
			return protocolErrorf(badSequence, "topic filter %.100q: a shared subscription cannot have No Local [MQTT-3.8.3-4]", f.Topic)
		} else if shared {
			f.QoS = min(f.QoS, maxSharedQoS)
		}
		if c.bridge { // an echo would circle between the brokers, and the other broker retains messages too
			f.NoLocal, f.AsPublished = !shared, true
		}
	}
	return nil
}

// planFilter fills in the edit for one filter. An existing subscription continues and keeps its pending
// messages [MQTT-3.8.4-3]. It is replaced only if it stores no messages and the new QoS requires that.
func (c *connection) planFilter(e *filterEdit, f wire.Filter, p *wire.Properties) error {
	if err := checkShared(f.Topic); err != nil {
		return err
	}
	s := e.old
	if s != nil && !s.hasConsumer() { // the broker has refused to resume it
		if err := c.open(s, false); err != nil {
			return err
		}
	}
	if s == nil || c.persistent && s.live() && f.QoS > 0 {
		s = c.newSubscription(f.Topic, f.QoS, c.persistent)
		s.starting, s.noLocal = true, f.NoLocal
	}
	if err := c.checkSpellings(s, f); err != nil {
		return err
	}
	if s != e.old {
		c.register(s)
	} else if err := c.changeQoS(s, f.QoS); err != nil {
		return err
	}
	c.setOptions(s, f, p)
	c.reserveRange(s)
	e.sub, e.retained = s, f.RetainHandling == 0 || f.RetainHandling == 1 && e.old == nil
	if s != e.old && (c.persistent || s.group != "") {
		e.Targets = []session.Target{c.targetOf(s, session.Create)}
	}
	if !c.persistent {
		return nil
	}
	if e.retained && !s.live() && c.retained(s) != nil {
		c.oweRetained(e, &e.Change)
	}
	var notes []string
	if e.old != nil {
		notes = e.old.notes
	}
	e.notes = c.valueOf(s).Notes(s.filter)
	e.Rewrite(notes, e.notes)
	if e.old != nil && e.old != s {
		e.Targets[0].Replaces = e.old.from.Name
		c.beginOverlap(e.old, s)
	}
	return nil
}

// checkSpellings refuses options with which s would take messages from another spelling of its filter.
func (c *connection) checkSpellings(s *subscription, f wire.Filter) error {
	for _, o := range c.otherSpellings(s) {
		switch v := c.valueOf(o); {
		case o.qos == s.qos && (v.QoS != f.QoS || v.NoLocal != f.NoLocal): // only one of them receives each message
			return protocolErrorf(badFilter, "the path separator gives topic filter %.100q the queue of %.100q: use the same QoS and No Local option for both", f.Topic, o.filter)
		case o.qos != s.qos && !o.extra && (f.QoS != s.qos || v.QoS != o.qos): // withStoredFilters distinguishes their queues by the QoS
			return protocolErrorf(badFilter, "the path separator converts the topic filters %.100q and %.100q to one topic: both must keep their first QoS", f.Topic, o.filter)
		}
	}
	return nil
}

// startFilters opens the consumers of a committed SUBSCRIBE. It needs a second log entry only if a consumer is
// refused after all, if a retained message has just arrived, or if a shared subscription has just ended.
func (c *connection) startFilters(edits []*filterEdit) (starts []subscriptionStart, err error) {
	var corrections []*edit
	for _, e := range edits {
		s, correction := e.sub, new(edit)
		if corrections = append(corrections, correction); e.refusal != nil {
			if s != nil && s != e.old {
				c.unregister(s, e.old)
			}
			continue
		}
		if s.notes = e.notes; s != e.old {
			if e.old != nil {
				c.retire(e.old)
			}
			e.refusal = c.open(s, e.old != nil)
		}
		switch {
		case isFailover(e.refusal):
			return nil, e.refusal
		case e.refusal == nil:
			in := subscriptionStart{sub: s, renewed: s == e.old}
			if e.retained {
				in.retained = c.retained(s)
			}
			if in.retained != nil && !s.live() && !e.owed {
				c.oweRetained(e, &correction.Change)
			}
			if s.member == session.TransientMember && s != e.old {
				correction.Targets = []session.Target{c.targetOf(s, session.Resume)} // the last other member may have deleted the note before open
			}
			in.owed = e.owed
			starts = append(starts, in)
		case e.old == nil:
			c.unregister(s, nil)
			correction.Change = c.deletionOf(s)
		}
	}
	return starts, c.commitEdits(corrections)
}

// deletionOf returns the change that deletes a subscription with its pending messages.
func (c *connection) deletionOf(s *subscription) (change session.Change) {
	if c.persistent {
		change.Remove = append(slices.Clip(s.notes), session.RetainedNote(s.filter))
	}
	if !s.live() {
		change.Targets = []session.Target{c.targetOf(s, session.Delete)}
	}
	return change
}

// unsubscribe handles an UNSUBSCRIBE packet. An unknown filter is not an error [MQTT-3.10.4-5]. A
// subscription whose deletion is refused stays in the session without a consumer. MQTT 3 cannot report
// that, so the connection ends, unless a permission is missing and a repetition would fail too.
func (c *connection) unsubscribe(p *wire.Unsubscribe) (err error) {
	for _, filter := range p.Filters {
		if err := checkFilter(filter); err != nil {
			return err
		}
	}
	ack := &wire.Suback{Kind: wire.TypeUnsuback, ID: p.ID, Codes: slices.Repeat([]wire.Code{wire.NoSubscriptionExisted}, len(p.Filters))}
	var edits []*filterEdit
	codes := map[*subscription]*wire.Code{}
	for i, filter := range p.Filters {
		for n := maxSuffixes; n >= 0; n-- {
			if s := c.subscription(filter + strings.Repeat(splitSuffix, n)); s != nil && codes[s] == nil {
				c.stop(s)
				change := c.deletionOf(s)
				if slices.ContainsFunc(c.otherSpellings(s), func(o *subscription) bool { return o.qos == s.qos && codes[o] == nil }) {
					change.Targets = nil // the queue ends with its last filter
				}
				edits, codes[s] = append(edits, &filterEdit{Change: change, old: s}), &ack.Codes[i]
			}
		}
	}
	if err := c.commitFilters(edits); err != nil {
		return err
	}
	for _, e := range edits {
		if code := codes[e.old]; !code.Failed() { // the subscriptions of a filter share its code
			*code = codeIn(wire.TypeUnsuback, e.refusal)
		}
		if e.refusal == nil {
			c.unregister(e.old, nil)
		} else {
			c.opt.Logger.Warn("Cannot delete the stored state of an MQTT subscription", "client", c.clientID, "filter", e.old.filter, "error", e.refusal)
			if c.version < wire.V5 && broker.KindOf(e.refusal) != broker.KindSecurity {
				err = e.refusal
			}
		}
	}
	if err == nil {
		c.push(item{packet: ack, answer: true})
	}
	return err
}
