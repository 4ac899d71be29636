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
	c := powerCut{fs: f, result: map[*inode]map[string]*inode{}, placed: map[*inode]int{}}
	if seed%2 != 0 {
		c.rng = rand.New(rand.NewPCG(seed, 1))
	}
	c.chooseEntries(f.mu.top)
	c.applyRemovals(f.mu.top, map[*inode]bool{})
	if err := c.stashAll(f.root, f.mu.top); err != nil {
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
type powerCut struct {
	fs     *FS
	rng    *rand.Rand // nil: nothing that was not flushed
	result map[*inode]map[string]*inode
	placed map[*inode]int // names in the result
}

func (c *powerCut) survives() bool { return c.rng != nil && c.rng.IntN(2) == 0 }

// decide gives a directory the names that were flushed, and some of the new ones.
func (c *powerCut) chooseEntries(d *inode) {
	if c.result[d] != nil {
		return
	}
	names := maps.Clone(d.flushed)
	for _, name := range sorted(d.entries) {
		if d.entries[name] != d.flushed[name] && c.survives() {
			names[name] = d.entries[name]
		}
	}
	c.result[d] = names
	for _, name := range sorted(names) {
		n := names[name]
		if c.placed[n]++; n.dir {
			c.chooseEntries(n)
		}
	}
}

// lose takes away some names that were removed. A file that got another name
// has the one or the other or both; a directory has one.
func (c *powerCut) applyRemovals(d *inode, seen map[*inode]bool) {
	if seen[d] {
		return
	}
	seen[d] = true
	names := c.result[d]
	for _, name := range sorted(names) {
		n := names[name]
		if d.entries[name] != n {
			moved := c.placed[n] > 1
			if moved && n.dir || (moved || n.links == 0) && c.survives() {
				delete(names, name)
				c.placed[n]--
				continue
			}
		}
		if n.dir {
			c.applyRemovals(n, seen)
		}
	}
}

func sorted(names map[string]*inode) []string { return slices.Sorted(maps.Keys(names)) }

// keepAll gives every file a name in the attic.
func (c *powerCut) stashAll(path string, d *inode) error {
	for name, n := range d.entries {
		var err error
		switch at := filepath.Join(path, name); {
		case n.dir:
			err = c.stashAll(at, n)
		case n.stashPath == "" && c.placed[n] > 0:
			err = c.fs.stash(at, n)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// clear removes all names that the FS knows of.
func (c *powerCut) clear(path string, d *inode) error {
	for name, n := range d.entries {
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
func (c *powerCut) build(path string, d *inode, reverted map[*inode]bool) error {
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
		if err := os.Link(n.stashPath, at); errors.Is(err, fs.ErrExist) {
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
