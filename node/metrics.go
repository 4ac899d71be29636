package node

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/replica"
)

// figures count what a node has seen since its process began.
type figures struct {
	sync.Mutex
	elections, promotions, failures uint64
	term                            uint64    // whose master was counted
	lost                            time.Time // when the last master was; zero: there is one, or none was yet
	headless, failover              time.Duration
	last                            []console.Failover       // the newest first
	logins                          map[string]*model.Logins // by protocol
}

// look follows the role of the node.
func (f *figures) look(st *replica.Status, now time.Time) {
	f.Lock()
	defer f.Unlock()
	switch served := st.Leader != 0 || st.Role == replica.Leader; {
	case served && st.Term != f.term:
		f.changed(st, now)
		f.term = st.Term
		f.elections++
		fallthrough
	case served:
		if !f.lost.IsZero() {
			f.headless += now.Sub(f.lost)
			f.lost = time.Time{}
		}
	case f.lost.IsZero() && f.term != 0:
		f.lost = now
	}
}

// mostFailovers is how many changes of the master are shown.
const mostFailovers = 10

// changed notes a new master. The first one that a node knows is no change.
func (f *figures) changed(st *replica.Status, now time.Time) {
	if f.term == 0 {
		return
	}
	c := console.Failover{At: now, Term: st.Term, Master: masterOf(st)}
	if !f.lost.IsZero() {
		c.Gap = now.Sub(f.lost).Milliseconds()
	}
	f.last = append([]console.Failover{c}, f.last[:min(len(f.last), mostFailovers-1)]...)
}

// masterOf returns the seat of the master, if it is known.
func masterOf(st *replica.Status) string {
	id := st.Leader
	if st.Role == replica.Leader {
		id = st.ID
	}
	if st.Table != nil {
		for _, s := range st.Table.Seats {
			if replica.ID(s.ID) == id {
				return s.Name
			}
		}
	}
	return ""
}

// failovers lists the last changes of the master that this node has seen.
func (f *figures) failovers() []console.Failover {
	f.Lock()
	defer f.Unlock()
	return slices.Clone(f.last)
}

// promoted notes how a promotion has ended, and for how long clients had no master.
func (f *figures) promoted(since, now time.Time, err error) {
	f.Lock()
	defer f.Unlock()
	if err != nil {
		f.failures++
		return
	}
	f.promotions++
	f.failover = now.Sub(since)
	if len(f.last) > 0 && f.last[0].Term == f.term {
		f.last[0].Gap = f.failover.Milliseconds() // until clients were served
	}
}

// without returns since when there is no master; now if there is one.
func (f *figures) without(now time.Time) time.Time {
	f.Lock()
	defer f.Unlock()
	if f.lost.IsZero() {
		return now
	}
	return f.lost
}

// login counts a login.
func (f *figures) login(protocol string, failed bool) {
	protocol, _, _ = strings.Cut(protocol, "+")
	f.Lock()
	defer f.Unlock()
	if f.logins == nil {
		f.logins = map[string]*model.Logins{}
	}
	l := f.logins[protocol]
	if l == nil {
		l = &model.Logins{Protocol: protocol}
		f.logins[protocol] = l
	}
	if failed {
		l.Failed++
	} else {
		l.Accepted++
	}
}

// Figures implements model.Node.
func (n *Node) Figures() model.Figures {
	f := n.figures.shown(time.Now())
	f.Flushes, f.Commits = n.replica.Latencies()
	f.DiskSize, f.DiskRoom = n.room.total.Load(), max(n.room.left.Load(), 0)
	if f.DiskSize == 0 || f.DiskRoom == math.MaxInt64 {
		f.DiskSize, f.DiskRoom = -1, -1
	}
	shown := n.certificates()
	for _, p := range n.cfg.Console.Ports {
		if p.TLS != nil {
			shown = append(shown, p.TLS)
		}
	}
	for _, c := range shown {
		for _, own := range c.Own() {
			f.Certificates = append(f.Certificates, model.Certificate{Subject: own.Subject.String(), Expires: own.NotAfter})
		}
	}
	return f
}

func (f *figures) shown(now time.Time) model.Figures {
	f.Lock()
	defer f.Unlock()
	out := model.Figures{Elections: f.elections, Promotions: f.promotions, Failures: f.failures, Headless: f.headless, Failover: f.failover}
	if !f.lost.IsZero() {
		out.Headless += now.Sub(f.lost)
	}
	for _, l := range f.logins {
		out.Logins = append(out.Logins, *l)
	}
	slices.SortFunc(out.Logins, func(a, b model.Logins) int { return cmp.Compare(a.Protocol, b.Protocol) })
	return out
}
