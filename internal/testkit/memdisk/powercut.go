package memdisk

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// sector is the unit that a disk writes atomically, in bytes.
const sector = 512

// A Loss specifies which unflushed changes a power cut loses. The zero value loses all of them.
type Loss struct {
	Journal bool // directory changes become durable in order, and any flush makes the earlier ones durable
	Kept    int  // probability in percent that an unflushed page or directory change survives
	RNG     *rand.Rand
}

// Any returns a random Loss.
func Any(rng *rand.Rand) Loss {
	return Loss{Journal: rng.IntN(2) == 0, Kept: []int{0, 0, 20, 50, 90, 100}[rng.IntN(6)], RNG: rng}
}

func (l *Loss) survives() bool { return l.Kept >= 100 || l.Kept > 0 && l.RNG.IntN(100) < l.Kept }

// Cut returns a copy of the disk as it would be after a power cut at this moment. It does not
// modify f.
func (f *FS) Cut(l Loss) *FS {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := powerCut{loss: l, names: map[*inode]map[string]*inode{}, copies: map[*inode]*inode{}}
	c.chooseEntries(f.disk)
	after := New()
	after.root = c.copy(f.root)
	return after
}

// Kill returns a copy of the disk as a new process would find it if the current process were
// killed. Unflushed changes are visible in the copy, and a later Cut can still lose them.
func (f *FS) Kill() *FS {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := clone{map[*inode]*inode{}, map[*change]*change{}}
	next := New()
	next.root = c.inode(f.root)
	next.ordered = f.ordered
	for _, ch := range f.changes {
		next.changes = append(next.changes, c.change(ch))
	}
	return next
}

type clone struct {
	inodes  map[*inode]*inode
	changes map[*change]*change
}

func (c *clone) inode(n *inode) *inode {
	if n == nil || c.inodes[n] != nil {
		return c.inodes[n]
	}
	m := &inode{data: slices.Clone(n.data), flushed: slices.Clone(n.flushed), dirty: maps.Clone(n.dirty), bad: n.bad}
	c.inodes[n] = m
	m.names, m.durable = c.names(n.names), c.names(n.durable)
	return m
}

func (c *clone) names(names map[string]*inode) map[string]*inode {
	if names == nil {
		return nil
	}
	out := make(map[string]*inode, len(names))
	for name, n := range names {
		out[name] = c.inode(n)
	}
	return out
}

func (c *clone) change(ch *change) *change {
	if ch == nil || c.changes[ch] != nil {
		return c.changes[ch]
	}
	m := &change{dir: c.inode(ch.dir), name: ch.name, to: c.inode(ch.to), moved: c.change(ch.moved), durable: ch.durable}
	c.changes[ch] = m
	return m
}

type powerCut struct {
	loss   Loss
	names  map[*inode]map[string]*inode // surviving entries of the directories that have surviving changes
	copies map[*inode]*inode            // maps original inodes to their copies
}

// chooseEntries decides which unflushed directory changes survive.
func (c *powerCut) chooseEntries(d *disk) {
	written := 0
	if c.loss.Journal {
		for written = d.ordered; written < len(d.changes) && c.loss.survives(); written++ {
		}
	}
	survived := map[*change]bool{}
	for i, ch := range d.changes {
		switch {
		case c.loss.Journal:
			if i >= written {
				return
			}
		case ch.moved != nil && !ch.moved.durable && !survived[ch.moved]:
			continue // a renamed file keeps at least one of its two names
		case ch.moved != nil && ch.moved.to.isDir(): // a renamed directory keeps exactly one name
		case !c.loss.survives():
			continue
		}
		survived[ch] = true
		names := c.names[ch.dir]
		if names == nil {
			names = maps.Clone(ch.dir.durable)
			if names == nil {
				names = map[string]*inode{}
			}
			c.names[ch.dir] = names
		}
		if ch.to == nil {
			delete(names, ch.name)
		} else {
			names[ch.name] = ch.to
		}
	}
}

// copy returns the surviving state of a file or a directory.
func (c *powerCut) copy(n *inode) *inode {
	if m := c.copies[n]; m != nil {
		return m
	}
	m := &inode{bad: n.bad}
	c.copies[n] = m
	if !n.isDir() {
		m.flushed = c.content(n)
		m.data = slices.Clone(m.flushed)
		return m
	}
	names, changed := c.names[n]
	if !changed {
		names = n.durable
	}
	m.names = map[string]*inode{}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		m.names[name] = c.copy(names[name])
	}
	m.durable = maps.Clone(m.names)
	return m
}

// content returns the flushed content of a file plus a random subset of its dirty pages. A
// surviving page may be partially written.
func (c *powerCut) content(n *inode) []byte {
	b := slices.Clone(n.flushed)
	if c.loss.Kept == 0 {
		return b
	}
	for _, p := range slices.Sorted(maps.Keys(n.dirty)) {
		if !c.loss.survives() {
			continue
		}
		torn := c.loss.Kept < 100 && c.loss.RNG.IntN(4) == 0
		for at := p * page; at < (p+1)*page; at += sector {
			if !torn || c.loss.survives() {
				b = put(b, n.data, at, at+sector)
			}
		}
	}
	return b
}
