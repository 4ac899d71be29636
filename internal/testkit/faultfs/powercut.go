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

// Cut simulates a power cut. It reverts the files to their durable state and blocks all further
// operations, so the caller must kill the process. With an even seed only flushed data survives.
// With an odd seed some unflushed data survives too, as if the kernel had written it back:
// directory entries, overwritten blocks, and a prefix of appended data, possibly with holes.
func (f *FS) Cut(seed uint64) error {
	f.gate.Lock() // never unlocked
	f.mu.Lock()
	defer f.mu.Unlock()
	c := powerCut{fs: f, result: map[*inode]map[string]*inode{}, placed: map[*inode]int{}}
	if seed%2 != 0 {
		c.rng = rand.New(rand.NewPCG(seed, 1))
	}
	c.chooseEntries(f.mu.top)
	c.applyRemovals(f.mu.top, map[*inode]bool{})
	if err := c.stashAll(f.root, f.mu.top); err != nil {
		return fmt.Errorf("power cut: stash files: %w", err)
	}
	if err := c.clear(f.root, f.mu.top); err != nil {
		return fmt.Errorf("power cut: remove directory entries: %w", err)
	}
	if err := c.build(f.root, f.mu.top, map[*inode]bool{}); err != nil {
		return fmt.Errorf("power cut: restore directory entries: %w", err)
	}
	return nil
}

// A powerCut computes which directory entries survive and applies the result to the real files.
type powerCut struct {
	fs     *FS
	rng    *rand.Rand // nil if no unflushed data survives
	result map[*inode]map[string]*inode
	placed map[*inode]int // number of surviving entries that refer to each inode
}

func (c *powerCut) survives() bool { return c.rng != nil && c.rng.IntN(2) == 0 }

// chooseEntries selects the surviving entries of a directory tree: all flushed entries and a random
// subset of the new ones.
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

// applyRemovals applies a random subset of the unflushed removals. A renamed file keeps its old
// name, its new name or both. A renamed directory keeps exactly one name.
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

// stashAll links every surviving file into the stash directory.
func (c *powerCut) stashAll(path string, d *inode) error {
	for name, n := range d.entries {
		var err error
		switch at := filepath.Join(path, name); {
		case n.dir:
			err = c.stashAll(at, n)
		case n.stashPath == "" && c.placed[n] > 0:
			if err = c.fs.stash(at, n); errors.Is(err, fs.ErrNotExist) { // removed without going through the FS, like a pid file
				delete(c.result[d], name)
				err = nil
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// clear removes all directory entries that the FS tracks.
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

// build creates the surviving directory entries and reverts the content of their files.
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
			continue // created without going through the FS, like a pid file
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
