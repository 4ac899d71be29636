package faultfs

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// Cut is a power cut: it puts the files back to what the disk has, and lets no
// operation end any more, so the process has to be killed. With an even seed
// nothing is there but what was flushed. With an odd one a part of the rest is
// there too, as a kernel may have written any of it by itself: names, blocks of
// old files, and the beginning of new ones with holes in it.
func (f *FS) Cut(seed uint64) error {
	f.gate.Lock() // for good
	f.mu.Lock()
	defer f.mu.Unlock()
	c := cut{fs: f, result: map[*inode]map[string]*inode{}, placed: map[*inode]int{}}
	if seed%2 != 0 {
		c.rng = rand.New(rand.NewPCG(seed, 1))
	}
	c.decide(f.mu.top)
	c.lose(f.mu.top, map[*inode]bool{})
	if err := c.keepAll(f.root, f.mu.top); err != nil {
		return fmt.Errorf("power cut: keep files: %w", err)
	}
	if err := c.clear(f.root, f.mu.top); err != nil {
		return fmt.Errorf("power cut: take names away: %w", err)
	}
	if err := c.build(f.root, f.mu.top, map[*inode]bool{}); err != nil {
		return fmt.Errorf("power cut: put names back: %w", err)
	}
	return nil
}

// A cut decides what is left, and makes it so.
type cut struct {
	fs     *FS
	rng    *rand.Rand // nil: nothing that was not flushed
	result map[*inode]map[string]*inode
	placed map[*inode]int // names in the result
}

func (c *cut) lucky() bool { return c.rng != nil && c.rng.IntN(2) == 0 }

// decide gives a directory the names that were flushed, and some of the new ones.
func (c *cut) decide(d *inode) {
	if c.result[d] != nil {
		return
	}
	names := maps.Clone(d.flushed)
	for _, name := range sorted(d.now) {
		if d.now[name] != d.flushed[name] && c.lucky() {
			names[name] = d.now[name]
		}
	}
	c.result[d] = names
	for _, name := range sorted(names) {
		n := names[name]
		if c.placed[n]++; n.dir {
			c.decide(n)
		}
	}
}

// lose takes away some names that were removed. A file that got another name
// has the one or the other or both; a directory has one.
func (c *cut) lose(d *inode, seen map[*inode]bool) {
	if seen[d] {
		return
	}
	seen[d] = true
	names := c.result[d]
	for _, name := range sorted(names) {
		n := names[name]
		if d.now[name] != n {
			moved := c.placed[n] > 1
			if moved && n.dir || (moved || n.names == 0) && c.lucky() {
				delete(names, name)
				c.placed[n]--
				continue
			}
		}
		if n.dir {
			c.lose(n, seen)
		}
	}
}

func sorted(names map[string]*inode) []string { return slices.Sorted(maps.Keys(names)) }

// keepAll gives every file a name in the attic.
func (c *cut) keepAll(path string, d *inode) error {
	for name, n := range d.now {
		var err error
		switch at := filepath.Join(path, name); {
		case n.dir:
			err = c.keepAll(at, n)
		case n.attic == "" && c.placed[n] > 0:
			err = c.fs.store(at, n)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// clear removes all names that the FS knows of.
func (c *cut) clear(path string, d *inode) error {
	for name, n := range d.now {
		at := filepath.Join(path, name)
		if n.dir {
			if err := c.clear(at, n); err != nil {
				return err
			}
		}
		if err := os.Remove(at); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTEMPTY) {
			return err
		}
	}
	return nil
}

// build makes the names of the result.
func (c *cut) build(path string, d *inode, reverted map[*inode]bool) error {
	for _, name := range sorted(c.result[d]) {
		n, at := c.result[d][name], filepath.Join(path, name)
		if n.dir {
			if err := os.Mkdir(at, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
			if err := c.build(at, n, reverted); err != nil {
				return err
			}
			continue
		}
		if err := os.Link(n.attic, at); errors.Is(err, fs.ErrExist) {
			continue // made behind our back, as pid files are
		} else if err != nil {
			return err
		}
		if !reverted[n] {
			reverted[n] = true
			if err := n.revert(c.rng); err != nil {
				return err
			}
		}
	}
	return nil
}
