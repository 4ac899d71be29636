package replica

import (
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// A proposal that nobody waits for is not worth a flush, which would delay the next one that somebody
// does wait for. It joins the next entry, unless too many have collected or the log has been idle for a while.
const (
	laterDelay = 5 * time.Millisecond
	maxLater   = 256
)

// noteAddedLocked decides whether the waiting proposals need an entry, now that one more has joined them.
func (p *proposals) noteAddedLocked(r *leaderTerm, later bool) {
	switch count := len(r.waiting[len(r.waiting)-1].waiters); {
	case r.queued >= maxBatch, !r.wanted && (!later || count >= maxLater):
		r.wanted = true
		p.node.inbox.poke()
	case !r.wanted && count == 1:
		r.idleSince = link.Now()
		p.watchLocked(laterDelay)
	}
}

// watchLocked makes sure that checkLater runs within d. The timer is never stopped, because that would
// cost more than its few useless calls.
func (p *proposals) watchLocked(d time.Duration) {
	switch {
	case p.watching:
	case p.timer == nil:
		p.timer = time.AfterFunc(d, p.checkLater)
	default:
		p.timer.Reset(d)
	}
	p.watching = true
}

// checkLater asks for an entry if proposals have waited for laterDelay with nothing in flight. A client
// whose request is in flight will probably send the next one soon after its answer.
func (p *proposals) checkLater() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watching = false
	r := p.current
	if r == nil || r.wanted || len(r.waiting) == 0 {
		return
	}
	switch idle := link.Now() - r.idleSince; {
	case len(r.inflight) > 0:
		p.watchLocked(laterDelay)
	case idle < laterDelay:
		p.watchLocked(laterDelay - idle)
	default:
		r.wanted = true
		p.node.inbox.poke()
	}
}
