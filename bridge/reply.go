package bridge

import (
	"time"

	"github.com/quorate/quorate/openwire/wire"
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
	_, deleted := f.mu.deletedTemps[d]
	accepted, asked := f.mu.mirrored[d]
	return !deleted && (accepted || asked && isTopic(d)) && (!isTopic(d) || f.mu.answerable[d])
}

// awaitMirror delays a request until the reverse flow has mirrored its temporary reply address at the target.
func (f *flow) awaitMirror(d *wire.Destination) {
	if d == nil || f.reverse == nil || !destination(d).Kind.IsTemp() || f.canAnswer(*d) {
		return
	}
	if f.lacksAdvisories() || f.reverse.lacksAdvisories() {
		return
	}
	next := &f.nextWait
	if f.reverse.toActiveMQ() && !f.reverse.fetchesReplies(*d) {
		next = &f.nextLag // the requests of departed clients must not end the waits for requested mirrors
	}
	if began := time.Now(); !began.Before(*next) && !f.mirrorArrives(*d) {
		saved := min(began.Sub(*next), vainShare*mirrorWait)
		*next = began.Add(vainShare*time.Since(began) - saved)
	}
}

// lacksAdvisories reports whether the target is an ActiveMQ that has sent no advisory, and may have them turned off.
func (f *flow) lacksAdvisories() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.mu.advisedOnce && f.toActiveMQ() && time.Since(f.created) > mirrorWait // a static backlog precedes the first one
}

// mirrorArrives waits for the mirror of d while the reverse flow may still make it. It waits only for the readers of target
// connections, because the reader of the reverse flow's source may be waiting too.
func (f *flow) mirrorArrives(d wire.Destination) bool {
	back, informed, limit := f.reverse, make(chan struct{}), time.After(mirrorWait)
	<-back.started // it has then subscribed to the advisories
	// The response to the deletion of an unused name follows all earlier advisories, including those about d.
	unused := &wire.Destination{Kind: wire.TypeTempQueue, Name: back.to.ID().Value + ":0"}
	if back.toActiveMQ() { // its responses overtake its advisories
		defer time.AfterFunc(advisoryLag, func() { close(informed) }).Stop()
	} else if back.to.Send(&wire.DestinationInfo{ConnectionID: back.to.ID(), Destination: unused, OperationType: wire.RemoveDestination}, func(error) { close(informed) }) != nil {
		return false
	}
	for pending := informed; !f.canAnswer(d) && (pending != nil || back.fetchesReplies(d)); {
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
