// Package filewatch detects by polling that files have changed and are no longer being written.
package filewatch

import (
	"os"
	"slices"
	"time"
)

// Period is the recommended polling interval.
const Period = 2 * time.Second

// Files records the state of a set of files when they were last loaded and at the last poll. The
// zero value has no loaded state.
type Files struct{ loaded, seen []os.FileInfo }

// Changed polls the files. It reports whether they differ from the loaded state and are unchanged
// since the previous poll. The second condition keeps the caller from reading a file that is still
// being written.
func (f *Files) Changed(paths []string) bool {
	before := f.seen
	f.seen = stat(paths)
	return !same(f.seen, f.loaded) && same(f.seen, before)
}

// Still reports whether the files are unchanged since the last poll.
func (f *Files) Still(paths []string) bool { return same(f.seen, stat(paths)) }

// Take records the state at the last poll as the loaded state.
func (f *Files) Take() { f.loaded = f.seen }

// Forget discards the loaded state, so that Changed reports the files again.
func (f *Files) Forget() { f.loaded = nil }

// stat returns the metadata of each file, or nil for a file that cannot be found.
func stat(paths []string) []os.FileInfo {
	all := make([]os.FileInfo, len(paths))
	for i, p := range paths {
		if info, err := os.Stat(p); err == nil {
			all[i] = info
		}
	}
	return all
}

// same reports whether no file has changed. A replaced file counts as changed even if its size and
// modification time are the same.
func same(a, b []os.FileInfo) bool {
	return slices.EqualFunc(a, b, func(a, b os.FileInfo) bool {
		if a == nil || b == nil {
			return a == nil && b == nil
		}
		return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
	})
}
