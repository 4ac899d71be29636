package world

import (
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/console/api"
)

// now returns the time of the host's wall clock.
func (h *host) now() time.Time { return time.Now().Add(h.skew) }

func (h *host) setSkew(by time.Duration) {
	if by != h.skew {
		h.w.story.logf(h.name, "the clock is off by %v", by)
		h.skew = by
	}
}

// randomSkew returns between a minute and two years.
func (w *World) randomSkew() time.Duration {
	least := time.Minute << w.rng.IntN(20)
	return least + time.Duration(w.rng.Int64N(int64(least)))
}

// advanceClock sets a host's clock ahead for a while, unless another clock is wrong. That does no harm even if
// only two nodes are up. A clock that is behind then can, so only misleadClock sets one back.
func (w *World) advanceClock(h *host) {
	if !slices.ContainsFunc(w.hosts, func(h *host) bool { return h.skew != 0 }) {
		h.setSkew(w.randomSkew())
		w.afterFault(func() { h.setSkew(0) })
	}
}

// misleadClock gives one node of a healthy cluster a wrong clock, while it runs or at a restart. The node must hand over,
// unless that would discard a backlog, and no transfer may make it master.
func (w *World) misleadClock(h *host) {
	skew := oneOf[time.Duration](w.rng, 1, -1) * w.randomSkew()
	if w.rng.IntN(2) == 0 {
		h.setSkew(skew)
	} else {
		h.restartAfter(func() { h.setSkew(skew) })
	}
	for began := time.Now(); !w.avoids(h); time.Sleep(500 * ms) {
		if time.Since(began) > recoveryTimeout+w.snapshotTime() {
			w.checker.violation("the cluster does not avoid %s, whose clock is wrong", h.name)
		}
	}
}

// avoids reports whether the cluster has reacted to the wrong clock of h.
func (w *World) avoids(h *host) bool {
	m := w.master()
	if m == nil || !h.up() || h.process.node.Status().WrongClock == "" {
		return false
	}
	if m.h == h {
		return strings.Contains(strings.Join(m.app.Status().Notes, "; "), "a transfer would discard")
	}
	time.Sleep(500 * ms) // for the node's report
	err := m.h.ask("POST", "/cluster/transfer?force=true", api.Target{To: h.address()}, nil)
	if err == nil {
		w.checker.violation("%s has become master with a wrong clock", h.name)
	}
	return strings.Contains(err.Error(), wording.WrongClock)
}
