package platform

import (
	"os"
	"slices"
	"time"
)

// This file detects by polling that files have changed and are no longer being written.

// WatchPeriod is the recommended polling interval.
const WatchPeriod = 2 * time.Second

// WatchedFiles records the state of a set of files when they were last loaded and at the last poll. The
// zero value has no loaded state.
type WatchedFiles struct{ loaded, seen []os.FileInfo }

// Changed polls the files. It reports whether they differ from the loaded state and are unchanged
// since the previous poll. The second condition keeps the caller from reading a file that is still
// being written.
func (f *WatchedFiles) Changed(paths []string) bool {
	before := f.seen
	f.seen = statFiles(paths)
	return !sameFiles(f.seen, f.loaded) && sameFiles(f.seen, before)
}

// Still reports whether the files are unchanged since the last poll.
func (f *WatchedFiles) Still(paths []string) bool { return sameFiles(f.seen, statFiles(paths)) }

// Take records the state at the last poll as the loaded state.
func (f *WatchedFiles) Take() { f.loaded = f.seen }

// Forget discards the loaded state, so that Changed reports the files again.
func (f *WatchedFiles) Forget() { f.loaded = nil }

// statFiles returns the metadata of each file, or nil for a file that cannot be found.
func statFiles(paths []string) []os.FileInfo {
	all := make([]os.FileInfo, len(paths))
	for i, p := range paths {
		if info, err := os.Stat(p); err == nil {
			all[i] = info
		}
	}
	return all
}

// sameFiles reports whether no file has changed. A replaced file counts as changed even if its size and
// modification time are the same.
func sameFiles(a, b []os.FileInfo) bool {
	return slices.EqualFunc(a, b, func(a, b os.FileInfo) bool {
		if a == nil || b == nil {
			return a == nil && b == nil
		}
		return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
	})
}
