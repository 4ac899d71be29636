package wal

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/testkit/memdisk"
	testseed "github.com/quorate/quorate/internal/testkit/seed"
)

// logVersion is one possible content of the log after a crash.
type logVersion struct {
	base     Index // the entry before the log
	baseTerm uint64
	entries  []Entry
}

func (p logVersion) last() Index { return p.base + Index(len(p.entries)) }

func (p logVersion) term(i Index) uint64 {
	if i == p.base {
		return p.baseTerm
	}
	return p.entries[i-p.base-1].Term
}

// model tracks the states in which a crash could leave the log. The first version is durable, and
// each later version results from one more record.
type model struct {
	versions []logVersion
	states   []State
}

func (m *model) latest() logVersion      { return m.versions[len(m.versions)-1] }
func (m *model) state() State            { return m.states[len(m.states)-1] }
func (m *model) markDurable()            { m.versions, m.states = []logVersion{m.latest()}, []State{m.state()} }
func (m *model) addVersion(p logVersion) { m.versions = append(m.versions, p) }

func (m *model) append(st *State, entries []Entry) {
	for _, e := range entries {
		p := m.latest()
		p.entries = append(slices.Clone(p.entries[:e.Index-p.base-1]), e)
		if e.Index == entries[0].Index {
			cut := p
			cut.entries = p.entries[:len(p.entries)-1]
			m.addVersion(cut)
		}
		m.addVersion(p)
	}
	if st != nil {
		m.states = append(m.states, *st)
	}
}

// check returns the version of the model that matches the recovered log, or an error if none does.
func (m *model) check(l *Log) (logVersion, error) {
	first, last := l.FirstIndex(), l.LastIndex()
	got, err := l.Entries(first, last+1, math.MaxInt)
	if err != nil {
		return logVersion{}, err
	}
	st := l.State()
	low, high := m.states[0].Commit, m.state().Commit
	known := slices.ContainsFunc(m.states, func(s State) bool { return s.Term == st.Term && s.Vote == st.Vote })
	if !known || st.Commit < low || st.Commit > high || st.Commit > last {
		return logVersion{}, fmt.Errorf("state %s of a log that ends with %d is not one of %v", st, last, m.states)
	}
	var mismatch error
	for _, p := range slices.Backward(m.versions) {
		if p.last() != last || first <= p.base || first > p.last()+1 || !equal(got, p.entries[first-p.base-1:]) {
			continue
		}
		// A Reset can leave the same entries as an earlier version of the log, but with a different
		// term for the entry before the log.
		term, err := l.Term(first - 1)
		if err == nil && term == p.term(first-1) {
			return p, nil
		}
		mismatch = fmt.Errorf("term of entry %d is %d, %v, want %d", first-1, term, err, p.term(first-1))
	}
	if mismatch != nil {
		return logVersion{}, mismatch
	}
	return logVersion{}, fmt.Errorf("log [%d,%d] matches none of the %d versions from [%d,%d] to [%d,%d]", first, last, len(m.versions),
		m.versions[0].base+1, m.versions[0].last(), m.latest().base+1, m.latest().last())
}

// An event is a fault that ends a simulated process at a chosen file system operation.
type event int

const (
	powerCut event = iota // the disk loses its unsynced data
	killed                // the process dies; the next process sees all written data
	failed                // the operation and all later operations fail
	failedOnce
	numEvents
)

// chaos applies random operations to a log over a series of simulated processes.
type chaos struct {
	t             *testing.T
	rng           *rand.Rand
	opts          Options
	mem           *memdisk.FS
	model         model
	log           *Log
	ops           int // file system operations of the current process
	at            int // the operation at which the event happens
	event         event
	triggered     bool        // the event has happened
	suspended     bool        // fault injection is suspended
	afterPowerCut *memdisk.FS // the disk after a power failure
	examineEvery  int         // examine one in this many operations; 0 disables
	linked        linkedFiles // the durable links, which no event may change
}

func newChaos(t *testing.T, seed uint64) *chaos {
	rng := rand.New(rand.NewPCG(seed, 1))
	c := &chaos{t: t, rng: rng, mem: memdisk.New(), linked: linkedFiles{}}
	c.opts = Options{
		SegmentSize: []int64{300, 2000, 9000, 30000}[rng.IntN(4)],
		CacheBytes:  []int64{1, 3000, 1 << 20}[rng.IntN(3)],
		FillAhead:   []int64{-1, 5000, 0}[rng.IntN(3)],
		Recycle:     rng.IntN(2) == 0,
	}
	c.model = model{versions: []logVersion{{}}, states: []State{{}}}
	return c
}

// MaybeError is called before each file system operation.
func (c *chaos) MaybeError(op errorfs.Op) error {
	if c.suspended {
		return nil
	}
	c.ops++
	if c.examineEvery > 0 && !c.triggered && c.rng.IntN(c.examineEvery) == 0 {
		c.examine()
	}
	if c.ops < c.at || op.Kind == errorfs.OpFileClose {
		return nil
	}
	first := !c.triggered
	c.triggered = true
	switch {
	case c.event == powerCut:
		if first {
			c.afterPowerCut = c.mem.Cut(memdisk.Any(c.rng))
		}
		return nil
	case c.event == killed:
		return memdisk.ErrKilled
	case c.event == failedOnce && !first:
		return nil
	}
	return errorfs.ErrInjected
}

func (c *chaos) String() string { return "chaos" }

func (c *chaos) open() (err error) {
	o := c.opts
	o.FS = c.mem.WithFaults(c)
	c.log, err = Open("wal", o)
	return err
}

// step applies one random operation to the log and to the model.
func (c *chaos) step() error {
	m, rng := &c.model, c.rng
	last, commit := m.latest().last(), m.state().Commit
	switch k := rng.IntN(100); {
	case k < 55:
		first := last + 1
		st := m.state()
		if rng.IntN(6) == 0 && commit < last { // a new leader overwrites entries
			first = commit + 1 + Index(rng.IntN(int(last-commit)))
		}
		if first <= last || rng.IntN(10) == 0 {
			st.Term, st.Vote = st.Term+1, uint64(rng.IntN(3))
		}
		size := rng.IntN(rng.IntN(3000) + 1)
		if rng.IntN(8) == 0 { // let the following mark end near a page boundary
			size = blockSize - int(c.log.w.active.end)%blockSize - rng.IntN(3*markRecord)
		}
		es := makeEntries(first, rng.IntN(5), max(1, st.Term), max(size, 0))
		for k := range es {
			es[k].Data = strconv.AppendUint(es[k].Data, rng.Uint64(), 36)
		}
		if len(es) > 0 {
			last = first + Index(len(es)) - 1
		}
		st.Term = max(1, st.Term)
		st.Commit += Index(rng.IntN(int(last-st.Commit) + 1))
		m.append(&st, es)
		return c.log.Append(&st, es)
	case k < 60:
		return c.link()
	case k < 85:
		if err := c.log.Sync(); err != nil {
			return err
		}
		if c.afterPowerCut == nil {
			m.markDurable()
		}
		return nil
	case k < 92:
		return c.log.TruncateFront(Index(rng.IntN(int(last) + 2)))
	case k < 94:
		after := commit + Index(rng.IntN(20))
		st := m.state()
		st.Commit = after
		if rng.IntN(2) == 0 {
			st.Term, st.Vote = st.Term+1, 0
		}
		m.addVersion(logVersion{base: after, baseTerm: st.Term})
		m.states = append(m.states, st)
		if err := c.log.Reset(after, st.Term); err != nil {
			return err
		}
		if c.afterPowerCut == nil {
			m.markDurable()
		}
		return nil
	case k < 97:
		if err := c.log.Close(); err != nil {
			return err
		}
		if c.afterPowerCut == nil {
			m.markDurable()
		}
		return c.open()
	default:
		return c.kill()
	}
}

// link links the segments of some committed entries.
func (c *chaos) link() error {
	p, first, commit := c.model.latest(), c.log.FirstIndex(), c.model.state().Commit
	if commit < first {
		return nil
	}
	hi := commit - Index(c.rng.IntN(2)*c.rng.IntN(int(commit-first)+1))
	lo := max(first, hi-min(hi, Index(c.rng.IntN(8))))
	files := linkedFiles{}
	if err := files.link(c.mem, c.log, p.entries[lo-p.base-1:hi-p.base]); err != nil {
		return err
	}
	if c.afterPowerCut == nil {
		must(c.t, c.linked.checkUnchanged(c.mem))
		maps.Copy(c.linked, files)
	}
	return nil
}

// kill simulates a process restart. The page cache survives, and Open makes its contents durable.
func (c *chaos) kill() error {
	if err := c.log.w.lock.Close(); err != nil {
		return err
	}
	before := c.log
	if err := c.open(); err != nil {
		return err
	}
	if now := c.log; now.LastIndex() != before.LastIndex() || now.State() != before.State() || now.FirstIndex() != before.FirstIndex() {
		return fmt.Errorf("a kill changed [%d,%d] %s to [%d,%d] %s", before.FirstIndex(), before.LastIndex(), before.State(),
			now.FirstIndex(), now.LastIndex(), now.State())
	}
	if c.afterPowerCut == nil {
		c.model.markDurable()
	}
	return nil
}

// examine simulates killing the process, on a copy of the disk. It checks the log that the next
// process finds, and the log that remains if the power fails during that process's Open.
func (c *chaos) examine() {
	c.suspended = true
	defer func() { c.suspended = false }()
	disk := c.mem.Kill()
	cuts := []*memdisk.FS{disk.Cut(memdisk.Any(c.rng))}
	o := c.opts
	o.FS = disk.WithFaults(errorfs.InjectorFunc(func(errorfs.Op) error {
		if c.rng.IntN(5) == 0 {
			cuts = append(cuts, disk.Cut(memdisk.Any(c.rng)))
		}
		return nil
	}))
	if _, err := Open("wal", o); err != nil {
		c.t.Fatalf("open after a kill: %v", err)
	}
	for _, disk := range append(cuts, disk.Kill()) {
		o.FS = disk
		c.checkRecovery(o)
	}
}

// checkRecovery opens the surviving log. It checks that the log matches the model and that a new
// append survives a power failure.
func (c *chaos) checkRecovery(o Options) {
	c.t.Helper()
	disk := o.FS.(*memdisk.FS)
	l, err := Open("wal", o)
	if err != nil {
		c.t.Fatalf("open: %v", err)
	}
	if _, err := c.model.check(l); err != nil {
		c.t.Fatal(err)
	}
	must(c.t, c.linked.checkUnchanged(disk))
	last := l.LastIndex() + 1
	must(c.t, l.Append(nil, makeEntries(last, 1, 1<<40, 0)))
	must(c.t, l.Sync())
	o.FS = disk.Cut(memdisk.Loss{})
	if l, err = Open("wal", o); err != nil || l.LastIndex() != last {
		c.t.Fatalf("synced entry %d was lost in a power failure: %v", last, err)
	}
}

// runProcess opens the log, compares it with the model, and applies random operations until the
// event happens or the steps are used up.
func (c *chaos) runProcess(steps int) {
	t := c.t
	c.ops, c.triggered, c.afterPowerCut, c.log = 0, false, nil, nil
	if _, err := Verify(c.mem, "wal"); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("verify: %v", err)
	}
	err := c.open()
	if err == nil && c.afterPowerCut == nil {
		c.suspended = true
		p, mismatch := c.model.check(c.log)
		c.suspended = false
		if mismatch != nil {
			t.Fatalf("after the last event: %v", mismatch)
		}
		c.model = model{versions: []logVersion{p}, states: []State{c.log.State()}}
	}
	for k := 0; err == nil && c.afterPowerCut == nil && k < steps; k++ {
		err = c.step()
	}
	if err != nil && !c.triggered {
		t.Fatal(err)
	}
	if c.log != nil {
		if err != nil {
			c.checkStaysFailed(t, err)
		}
		if c.examineEvery > 0 && !c.triggered {
			c.event, c.at = failedOnce, c.ops+1+c.rng.IntN(8) // the fault may hit Close
		}
		c.log.Close()
	}
	if c.afterPowerCut != nil {
		c.mem = c.afterPowerCut
	}
	must(t, c.linked.checkUnchanged(c.mem))
}

// checkStaysFailed checks that a failed log rejects all writes, even after the disk has recovered.
func (c *chaos) checkStaysFailed(t *testing.T, err error) {
	if !errors.Is(err, ErrFailed) {
		return // the error came from Open or from a removal that will be retried
	}
	if c.event == failed {
		c.event = failedOnce
	}
	if err := c.log.Sync(); !errors.Is(err, ErrFailed) {
		t.Fatalf("sync after a failure: %v", err)
	}
	if err := c.log.Append(nil, makeEntries(c.log.LastIndex()+1, 1, 1<<40, 0)); !errors.Is(err, ErrFailed) {
		t.Fatalf("append after a failure: %v", err)
	}
	if err := c.log.Reset(1<<40, 1<<40); !errors.Is(err, ErrFailed) {
		t.Fatalf("reset after a failure: %v", err)
	}
}

// TestCrash injects a series of faults, each at a random file system operation, including the
// operations of Open.
func TestCrash(t *testing.T) {
	testseed.Each(t, 1, func(t *testing.T, n uint64) {
		c := newChaos(t, n)
		c.examineEvery = 50
		for range 15 {
			c.event, c.at = event(c.rng.IntN(int(numEvents))), 1+c.rng.IntN([]int{20, 300}[c.rng.IntN(2)])
			c.runProcess(100)
		}
	})
}

// TestFailedOperation fails each file system operation in turn, either alone or together with all
// later operations. Two consecutive seeds share a workload, and fail each operation in both ways.
func TestFailedOperation(t *testing.T) {
	testseed.Each(t, 1, func(t *testing.T, n uint64) {
		for at := 1; ; at++ {
			c := newChaos(t, (n+1)/2)
			c.event, c.at = []event{failed, failedOnce}[(n+uint64(at))%2], at
			c.runProcess(30)
			if !c.triggered {
				break // the run ended before it reached the operation
			}
			c.event, c.at = powerCut, 1<<60
			c.runProcess(1)
		}
	})
}

// TestDropInterrupted kills the process at each operation of TruncateFront, and then cuts the power
// at each operation of the following Open. Two consecutive seeds cut it with and without a journal.
func TestDropInterrupted(t *testing.T) { testseed.Each(t, 1, dropInterrupted) }

func dropInterrupted(t *testing.T, n uint64) {
	o := Options{SegmentSize: 300, FillAhead: -1}
	disk := memdisk.New()
	l := open(t, disk, o)
	must(t, l.Append(&State{Term: 1, Commit: 8}, makeEntries(1, 8, 1, 100)))
	must(t, l.Close())
	checkLog := func(disk *memdisk.FS) {
		o.FS = disk
		l, err := Open("wal", o)
		must(t, err)
		if l.FirstIndex() > 6 || l.LastIndex() != 8 {
			t.Fatalf("entries %d to %d are left", l.FirstIndex(), l.LastIndex())
		}
	}
	cuts := 0
	l = open(t, disk.WithFaults(errorfs.InjectorFunc(func(errorfs.Op) error {
		dead := disk.Kill()
		checkLog(dead.WithFaults(errorfs.InjectorFunc(func(errorfs.Op) error {
			cuts++
			checkLog(dead.Cut(memdisk.Loss{Journal: (n+uint64(cuts))%2 == 0}))
			return nil
		})))
		return nil
	})), o)
	must(t, l.TruncateFront(6))
	if l.FirstIndex() == 1 || cuts < 100 {
		t.Errorf("the log begins with %d after %d power cuts", l.FirstIndex(), cuts)
	}
}

// TestCloseFails fails the last sync of Close. The next process sees data in the page cache that is
// missing on disk, and must not rely on it.
func TestCloseFails(t *testing.T) {
	for size := blockSize - 300; size < blockSize; size += recordAlign {
		disk, failing := memdisk.New(), false
		l := open(t, disk.WithFaults(errorfs.InjectorFunc(func(op errorfs.Op) error {
			if failing && op.Kind == errorfs.OpFileSyncData {
				return errorfs.ErrInjected
			}
			return nil
		})), Options{FillAhead: -1})
		must(t, l.Append(nil, makeEntries(1, 1, 1, size)))
		must(t, l.Sync())
		failing = true
		if err := l.Close(); !errors.Is(err, errorfs.ErrInjected) {
			t.Fatal(err)
		}
		l = open(t, disk, Options{FillAhead: -1})
		must(t, l.Append(nil, makeEntries(2, 1, 1, 10)))
		must(t, l.Sync())
		if l = open(t, disk.Cut(memdisk.Loss{}), Options{}); l.LastIndex() != 2 {
			t.Fatalf("synced entry 2 was lost after an entry of %d bytes", size)
		}
	}
}
