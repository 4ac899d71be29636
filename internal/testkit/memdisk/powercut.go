package memdisk

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// sector is what a disk writes as a whole.
const sector = 512

// A Loss says what a power cut takes of what was not flushed. The zero value
// takes all of it.
type Loss struct {
	Journal bool // names change in order, and a flush of anything writes the changes before it
	Kept    int  // the chance of each page and of each change of a name to be there all the same, in percent
	RNG     *rand.Rand
}

// Any draws one of many kinds of losses.
func Any(rng *rand.Rand) Loss {
	return Loss{Journal: rng.IntN(2) == 0, Kept: []int{0, 0, 20, 50, 90, 100}[rng.IntN(6)], RNG: rng}
}

func (l *Loss) survives() bool { return l.Kept >= 100 || l.Kept > 0 && l.RNG.IntN(100) < l.Kept }

// Cut returns a disk as this one would be after a power cut now. This one goes on.
func (f *FS) Cut(l Loss) *FS {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := powerCut{loss: l, names: map[*inode]map[string]*inode{}, copies: map[*inode]*inode{}}
	c.chooseEntries(f.disk)
	after := New()
	after.root = c.copy(f.root)
	return after
}

// Kill returns the disk as the next process would find it if those that use it
// were killed now. What was not flushed is there, and can still be lost.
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
	m := &inode{data: slices.Clone(n.data), flushed: slices.Clone(n.flushed), dirty: maps.Clone(n.dirty)}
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
	names  map[*inode]map[string]*inode // of directories in which something changed
	copies map[*inode]*inode            // the copies
}

// decide finds out which changes of names are on the disk.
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
			continue // a file that is renamed has one of the two names at least
		case ch.moved != nil && ch.moved.to.isDir(): // and a directory has one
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

// copy returns what is left of a file or a directory.
func (c *powerCut) copy(n *inode) *inode {
	if m := c.copies[n]; m != nil {
		return m
	}
	m := &inode{}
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

// content returns what the disk has of a file, with some of the dirty pages or
// parts of them.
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
