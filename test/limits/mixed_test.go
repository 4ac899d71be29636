//go:build linux

package limits

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/seed"
)

var (
	seeds        = flag.Uint64("seeds", 1, "number of seeds in TestMixedLoads")
	onlyLoads    = flag.String("loads", "", "in TestMixedLoads, run only those loads of a seed whose kind matches this regular expression")
	loadTime     = flag.Duration("load-time", 9*time.Second, "how long the loads of a seed run in TestMixedLoads")
	longestPause = flag.Duration("pause", 10*time.Second, "the longest round trip of a well-behaved client or an operator in TestMixedLoads")
)

// recoveryTime is how long a node may refuse new clients after the loads have ended.
const recoveryTime = 10 * time.Second

// drainTime limits the round trip of a large message after the loads. That message takes turns with those that the loads
// have left in the sockets, which the node still executes.
const drainTime = 30 * time.Second

// TestMixedLoads runs random mixes of heavy loads against nodes whose memory limit the kernel enforces. No node may end or
// lose its role, and a well-behaved client and an operator must be served all the time.
func TestMixedLoads(t *testing.T) {
	only, err := regexp.Compile(*onlyLoads)
	check(t, err)
	first := seed.Of(t)
	for n := first; n < first+*seeds; n++ {
		t.Run(fmt.Sprint("QUORATE_SEED=", n), func(t *testing.T) {
			m := drawMix(n)
			m.parts = slices.DeleteFunc(m.parts, func(p *mixPart) bool { return !only.MatchString(p.kind) })
			m.run(t)
		})
	}
}

// A mix is what a seed decides.
type mix struct {
	seed uint64
	shape
	parts       []*mixPart
	polite      *dialect // the protocol of the well-behaved client
	politeEntry int      // the index of its node

	roundTrip, status time.Duration // the longest ones
}

// A mixPart is one load of a mix.
type mixPart struct {
	burden
	kind  string
	queue target
	entry int           // the index of the node that its clients use
	delay time.Duration // until the load is due
	flood *flood
}

func drawMix(n uint64) *mix {
	d := dice{Rand: randomOf(n)}
	d.limit = d.oneOf(256<<20, 512<<20)
	m := &mix{seed: n, nodes: d.oneOf(1, 3), limit: d.limit, polite: d.oneOf(transactedDialects...)}
	m.politeEntry = d.IntN(m.nodes)
	kinds := d.Perm(len(burdens))[:d.oneOf(2, 3, 4, 5)]
	slices.Sort(kinds)
	for i, kind := range kinds {
		d.queue = target{name: fmt.Sprint("load", i)}
		p := &mixPart{burden: burdens[kind].draw(d), kind: burdens[kind].name, queue: d.queue, delay: time.Duration(d.Int64N(int64(2 * time.Second)))}
		if m.nodes > 1 {
			p.entry = d.oneOf(0, 1, 1, 2) // mostly slaves, and often the same one
		}
		if p.fillsStore {
			m.store = smallStore
		}
		m.parts = append(m.parts, p)
	}
	return m
}

func (m *mix) String() string {
	parts := []string{fmt.Sprintf("longest round trip %v (%v%s), longest status %v",
		m.roundTrip.Round(time.Millisecond), m.polite, entryText(m.politeEntry), m.status.Round(time.Millisecond))}
	for _, p := range m.parts {
		parts = append(parts, fmt.Sprintf("%s%s: %s [%v]", p.kind, entryText(p.entry), p.text, p.flood))
	}
	return strings.Join(parts, " | ")
}

func entryText(entry int) string { return mention(entry > 0, fmt.Sprint(" through slave ", entry)) }

func (m *mix) run(t *testing.T) {
	c := startConfinedCluster(t, m.shape)
	stopWatching := c.watchMemory(m.limit)
	defer func() {
		stopWatching()
		for _, err := range c.verdict() {
			t.Error(err)
		}
		t.Logf("seed %d: %v, peak %s MiB, %v", m.seed, m.shape, c.peaks(), m)
		if t.Failed() {
			c.saveEvidence()
		}
	}()
	m.endure(t, c)
	if !t.Failed() {
		m.checkRecovery(t, c)
	}
}

// endure runs the loads beside the well-behaved client and the operator.
func (m *mix) endure(t *testing.T, c *confinedCluster) {
	loading, stopLoads := context.WithCancel(c.ctx)
	for _, p := range m.parts {
		p.flood = &flood{ctx: loading, node: c.nodes[p.entry], master: c.nodes[0], name: p.queue.name}
		defer p.flood.workers.Wait()
	}
	defer stopLoads()

	polite, err := dialPolite(m.polite, c.nodes[m.politeEntry], "polite")
	check(t, err)
	defer polite.Close()
	probing, stopProbes := context.WithCancel(c.ctx)
	var probes sync.WaitGroup
	defer probes.Wait() // the loads continue until the last round trip has ended
	defer stopProbes()
	saveGoroutines := sync.OnceFunc(c.saveGoroutines)
	probe := func(label string, longest *time.Duration, request func() error) {
		for tick := time.Tick(50 * time.Millisecond); probing.Err() == nil; <-tick {
			began := time.Now()
			err := request()
			if *longest = max(*longest, time.Since(began)); err != nil {
				t.Errorf("%s: %v", label, err)
				saveGoroutines()
				return
			}
		}
	}
	probes.Go(func() {
		probe("the well-behaved client", &m.roundTrip, func() error { return polite.roundTrip(100, *longestPause) })
	})
	probes.Go(func() { probe("the operator", &m.status, c.checkStatus) })

	for _, p := range m.parts {
		if p.flood.createQueue(t, p.queue); p.prepare != nil {
			p.prepare(t, p.flood)
		}
	}
	var releases []func()
	for _, p := range m.parts {
		due, release := context.WithCancel(loading)
		releases = append(releases, release)
		p.flood.due = due.Done()
		p.start(p.flood)
	}
	for i, p := range m.parts {
		defer time.AfterFunc(p.delay, releases[i]).Stop()
	}
	<-time.After(*loadTime)
}

// checkStatus asks each node for its status, as `quorate status` does. The first term must still last.
func (c *confinedCluster) checkStatus() error {
	for _, n := range c.nodes {
		ctx, cancel := context.WithTimeout(c.ctx, *longestPause)
		st, err := n.operator.Status(ctx)
		cancel()
		if err != nil {
			return fmt.Errorf("status of %s: %w", c.title(n), err)
		}
		if isMaster := st.Role == console.Master; st.Term != c.term || isMaster != (n == c.nodes[0]) {
			return fmt.Errorf("term %d has ended: %s has the role %s in term %d: %s", c.term, c.title(n), st.Role, st.Term, st.Reason)
		}
	}
	return c.nodes[0].neverDemoted()
}

// neverDemoted returns an error if the node has given up its role, which it can take again between two status requests.
func (n *confinedNode) neverDemoted() error {
	if line := n.Log.Find(0, logging.Demoted.Format); line != "" {
		return errors.New(line)
	}
	return nil
}

// checkRecovery checks that each node serves new clients of every protocol after the loads have ended.
func (m *mix) checkRecovery(t *testing.T, c *confinedCluster) {
	size := 1_000_000
	if m.store > 0 {
		size = 1000 // the store is still full
	}
	for _, n := range c.nodes {
		for _, via := range dialects {
			if err := serveNewClient(via, n, size, time.Now().Add(recoveryTime)); err != nil {
				t.Errorf("after the loads, a new %v client of %s: %v", via, c.title(n), err)
				c.saveGoroutines()
				return
			}
		}
	}
	check(t, c.checkStatus())
}

// serveNewClient logs in and makes a round trip. A node needs some time to notice thousands of closed connections, so it may
// refuse the login until the deadline.
func serveNewClient(via *dialect, n *confinedNode, size int, deadline time.Time) error {
	for tick := time.Tick(100 * time.Millisecond); ; <-tick {
		c, err := dialPolite(via, n, fmt.Sprint("new-", via, "-", n.Name))
		if err == nil {
			defer c.Close()
			return c.roundTrip(size, drainTime)
		}
		if time.Now().After(deadline) {
			return err
		}
	}
}
