package bridge

import (
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// mirrorWait limits how long a request waits for the mirror of its reply address. Tests change it.
var mirrorWait = time.Second

// advisoryLag is how long a request from ActiveMQ waits for the advisory about its reply address.
const advisoryLag = 100 * time.Millisecond

// vainShare is the inverse of the share of its time that a flow may spend on waits that end without a mirror.
const vainShare = 10

// noteReplyAddress records from an advisory whether the target can take replies to a temporary destination. mu is held.
func (f *flow) noteReplyAddress(data wire.Data) {
	f.mu.advisedOnce = true
	switch info := data.(type) {
	case *wire.DestinationInfo:
		if d := info.Destination; d != nil && info.OperationType != wire.AddDestination {
			delete(f.mu.answerable, *d)
		} else if d != nil && destination(d).Kind.IsTemp() {
			f.mu.answerable[*d] = f.mu.answerable[*d] || !isTopic(*d) // a topic needs a subscriber too
		}
	case *wire.ConsumerInfo:
		if d := info.Destination; d != nil {
			if _, exists := f.mu.answerable[*d]; exists {
				f.mu.answerable[*d] = true
			}
		}
	}
	f.wakeRequest()
}

// wakeRequest makes awaitMirror check its conditions again.
func (f *flow) wakeRequest() {
	select {
	case f.advised <- struct{}{}:
	default:
	}
}

// canAnswer reports whether the target takes replies to d.
func (f *flow) canAnswer(d wire.Destination) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.answerable[d]
}

// fetchesReplies reports whether the flow has asked the source for a mirror of d. A topic also needs a subscriber. Another
// connector can get its mirror or claim its subscriber, so a refusal counts only for a queue.
func (f *flow) fetchesReplies(d wire.Destination) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, deleted := f.mu.deletedTemps[d]; deleted {
		return false
	}
	accepted, asked := f.mu.mirrored[d]
	if isTopic(d) {
		return asked && f.mu.answerable[d]
	}
	return accepted
}

// restoreMirror creates a mirror again that ActiveMQ has deleted. ActiveMQ accepts the mirrors of several connectors, but
// deletes the destination when the first of them disconnects. Later brokers then forget its subscription, which is therefore reopened.
func (f *flow) restoreMirror(d *wire.Destination) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, deleted := f.mu.deletedTemps[*d]; !deleted && !f.mu.ending {
		f.createMirror(d)
		f.reopen(f.mu.demands.byName[*d])
		f.applyChanges()
	}
}

// mirrorComes reports whether the reverse flow, or the target's own connector, is going to mirror d at the target.
func (f *flow) mirrorComes(d wire.Destination) bool {
	if f.reverse != nil {
		return f.reverse.fetchesReplies(d)
	}
	return f.near.FetchesReplies != nil && f.near.FetchesReplies(f.toID.Value, destination(&d))
}

// awaitMirrors calls awaitMirror for each part of a reply address, which may be nil.
func (f *flow) awaitMirrors(replyTo *wire.Destination) {
	if replyTo == nil {
		return
	}
	parts, _ := destination(replyTo).Split() // no reply can reach a malformed list
	for _, one := range parts {
		f.awaitMirror(new(protocolDestination(one)))
	}
}

// awaitMirror delays a request until its temporary reply address is mirrored at the target.
func (f *flow) awaitMirror(d *wire.Destination) {
	if !destination(d).Kind.IsTemp() || f.canAnswer(*d) || f.lacksAdvisories() {
		return
	}
	if !f.seesMirrors() {
		return
	}
	next := &f.nextWait
	if back := f.reverse; back != nil && back.toActiveMQ() && !back.fetchesReplies(*d) {
		next = &f.nextLag // the requests of departed clients must not end the waits for requested mirrors
	}
	if began := time.Now(); !began.Before(*next) && !f.mirrorArrives(*d) {
		saved := min(began.Sub(*next), vainShare*mirrorWait)
		*next = began.Add(vainShare*time.Since(began) - saved)
	}
}

// seesMirrors reports whether a bridge can mirror reply addresses at the target, and the flow would learn of it.
func (f *flow) seesMirrors() bool {
	if f.reverse != nil {
		return !f.reverse.lacksAdvisories()
	}
	return !f.inward && !f.passive() && f.terms.Temporary // the target's own connector may create the mirror
}

// lacksAdvisories reports whether the target is an ActiveMQ that has sent no advisory, and may have them turned off.
func (f *flow) lacksAdvisories() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	overdue := !f.mu.watchAnswered.IsZero() && time.Since(f.mu.watchAnswered) > mirrorWait
	return !f.mu.advisedOnce && f.toActiveMQ() && overdue
}

// mirrorArrives waits for the mirror of d while it may still come. It waits only for the readers of target
// connections, because the reader of the reverse flow's source may be waiting too.
func (f *flow) mirrorArrives(d wire.Destination) bool {
	limit := time.After(mirrorWait)
	var pending <-chan struct{}
	if f.reverse != nil {
		pending = f.reverse.whenInformed()
	}
	for !f.canAnswer(d) && (pending != nil || f.mirrorComes(d)) {
		select {
		case <-f.advised:
		case <-pending:
			pending = nil
		case <-limit:
			return false
		case <-f.to.Over():
			return false
		}
	}
	return f.canAnswer(d)
}

// whenInformed returns a channel that is closed when the flow has read the advisories that its target has published so far.
func (f *flow) whenInformed() <-chan struct{} {
	<-f.started // the flow has then subscribed to the advisories
	informed := make(chan struct{})
	// The response to the deletion of an unused name follows all earlier advisories.
	unused := &wire.Destination{Kind: wire.TypeTempQueue, Name: f.to.ID().Value + ":0"}
	if f.toActiveMQ() { // its responses overtake its advisories
		time.AfterFunc(advisoryLag, func() { close(informed) })
	} else if f.to.Send(&wire.DestinationInfo{ConnectionID: f.to.ID(), Destination: unused, OperationType: wire.RemoveDestination}, func(error) { close(informed) }) != nil {
		return nil // the bridge is closing
	}
	return informed
}
