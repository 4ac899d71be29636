// Package filewatch notices that files have changed, and that nobody writes them any more.
package filewatch

import (
	"os"
	"slices"
	"time"
)

// Period is how often it is worth a look.
const Period = 2 * time.Second

// Files remember what files were like when they were taken up, and at the last look. The zero
// value has taken up none.
type Files struct{ loaded, seen []os.FileInfo }

// Changed looks at the files. It reports whether they are others than those that were taken up, and the
// same as at the look before: so that none is read while somebody writes it.
func (f *Files) Changed(paths []string) bool {
	before := f.seen
	f.seen = stat(paths)
	return !same(f.seen, f.loaded) && same(f.seen, before)
}

// Still reports whether the files are as at the last look.
func (f *Files) Still(paths []string) bool { return same(f.seen, stat(paths)) }

// Take notes that the files were taken up as they were at the last look.
func (f *Files) Take() { f.loaded = f.seen }

// Forget notes that what was taken up does not count.
func (f *Files) Forget() { f.loaded = nil }

// stat returns what a change of a file shows in, nil for one that cannot be found.
func stat(paths []string) []os.FileInfo {
	all := make([]os.FileInfo, len(paths))
	for i, p := range paths {
		if info, err := os.Stat(p); err == nil {
			all[i] = info
		}
	}
	return all
}

// same reports whether no file has changed. One that has taken the place of another has, even
// if it is as old and as large.
func same(a, b []os.FileInfo) bool {
	return slices.EqualFunc(a, b, func(a, b os.FileInfo) bool {
		if a == nil || b == nil {
			return a == nil && b == nil
		}
		return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
	})
}
