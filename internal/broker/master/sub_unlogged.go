package master

import "github.com/quorate/quorate/internal/base/limits"

// A settlement returns its credit at once and is never blocked, so consumers could outrun the log without
// limit. The unlogged work consists of the settled messages and the delivery counts that wait for the log.
// Above maxUnlogged of them, or fewer on a small node, dispatch pauses in each mailbox that has more than freeUnlogged.
const (
	maxUnlogged  = 16384
	freeUnlogged = 32
)

// allowedUnlogged shrinks like the bytes in flight, because an acknowledgement takes about as much memory as a tiny message.
func (ms *master) allowedUnlogged() int64 {
	return maxUnlogged * ms.cfg.Limits.Budget.Of(limits.InFlightMemory) / limits.InFlightMemory.Base
}

func (g *txWork) countUnlogged(sign int64) {
	for _, a := range g.acks {
		a.countUnlogged(sign)
	}
}

func (a *ackSet) countUnlogged(sign int64) {
	if a.source == nil {
		return
	}
	a.source.box.addUnlogged(sign * int64(len(a.entries)))
	for i := range a.more {
		a.more[i].countUnlogged(sign)
	}
}

func (b *mailbox) addUnlogged(n int64) {
	b.unlogged.Add(n)
	b.shard.master.unlogged.Add(n)
}

// awaitsLog reports whether the unlogged work pauses the dispatch.
func (b *mailbox) awaitsLog() bool {
	return b.unlogged.Load() > freeUnlogged && b.shard.master.unlogged.Load() > b.shard.master.allowedUnlogged()

}
