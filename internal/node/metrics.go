package node

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
)

// metrics holds the election and login counters since the start of the process.
type metrics struct {
	sync.Mutex
	elections, promotions, failures uint64
	slowTransfers                   uint64
	term                            uint64    // last term whose election was counted
	lostAt                          time.Time // when the master was lost; zero if there is a master or has never been one
	noMasterTime, failover          time.Duration
	logins                          map[string]*model.Logins // by protocol
}

// observe updates the election counters from the replica status.
func (f *metrics) observe(st *replica.Status, now time.Time) {
	f.Lock()
	defer f.Unlock()
	switch served := st.Leader != 0 || st.Role == replica.Leader; {
	case served && st.Term != f.term:
		f.term = st.Term
		f.elections++
		fallthrough
	case served:
		if !f.lostAt.IsZero() {
			f.noMasterTime += now.Sub(f.lostAt)
			f.lostAt = time.Time{}
		}
	case f.lostAt.IsZero() && f.term != 0:
		f.lostAt = now
	}
}

// masterOf returns the member name of the master, or "" if it is unknown.
func masterOf(st *replica.Status) string {
	if st.Role == replica.Leader {
		return memberName(st, st.ID)
	}
	return memberName(st, st.Leader)
}

// memberName returns the name of the member with an id, or "" if there is none.
func memberName(st *replica.Status, id replica.ID) string {
	if st.Table != nil {
		for _, s := range st.Table.Members {
			if replica.ID(s.ID) == id {
				return s.Name
			}
		}
	}
	return ""
}

// recordPromotion records the outcome of a promotion and the time that clients spent without a
// master.
func (f *metrics) recordPromotion(since, now time.Time, err error) {
	f.Lock()
	defer f.Unlock()
	if err != nil {
		f.failures++
		return
	}
	f.promotions++
	f.failover = now.Sub(since)
}

func (f *metrics) recordSlowTransfer() {
	f.Lock()
	defer f.Unlock()
	f.slowTransfers++
}

// noMasterSince returns the time at which the master was lost, or now if there is a master.
func (f *metrics) noMasterSince(now time.Time) time.Time {
	f.Lock()
	defer f.Unlock()
	if f.lostAt.IsZero() {
		return now
	}
	return f.lostAt
}

// recordLogin counts a login attempt.
func (f *metrics) recordLogin(protocol string, failed bool) {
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
	f := n.metrics.snapshot(time.Now())
	f.Flushes, f.Commits = n.replica.Latencies()
	f.MaxClients = n.files.clients
	f.DiskSize, f.DiskRoom = n.space.total.Load(), max(n.space.available.Load(), 0)
	if f.DiskSize == 0 || f.DiskRoom == math.MaxInt64 {
		f.DiskSize, f.DiskRoom = -1, -1
	}
	f.Certificates = n.ownCertificates()
	return f
}

// ownCertificates describes the certificates that this node presents.
func (n *Node) ownCertificates() (all []console.Certificate) {
	contexts := n.certificates()
	for _, p := range n.cfg.Console.Ports {
		if p.TLS != nil {
			contexts = append(contexts, p.TLS)
		}
	}
	for _, c := range contexts {
		for _, own := range c.Own() {
			all = append(all, console.Certificate{Subject: own.Subject.String(), Expires: own.NotAfter})
		}
	}
	return all
}

func (f *metrics) snapshot(now time.Time) model.Figures {
	f.Lock()
	defer f.Unlock()
	out := model.Figures{Elections: f.elections, Promotions: f.promotions, Failures: f.failures, Headless: f.noMasterTime, Failover: f.failover, SlowTransfers: f.slowTransfers}
	if !f.lostAt.IsZero() {
		out.Headless += now.Sub(f.lostAt)
	}
	for _, l := range f.logins {
		out.Logins = append(out.Logins, *l)
	}
	slices.SortFunc(out.Logins, func(a, b model.Logins) int { return cmp.Compare(a.Protocol, b.Protocol) })
	return out
}
