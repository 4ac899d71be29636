package replica

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A Landmark names a log entry by its index and by the leader that wrote it. An index alone names different
// entries in different stores, after a restore, a recovery or a return to a disk snapshot. The zero value precedes
// every entry.
type Landmark struct {
	index wal.Index
	nonce uint64
}

// LandmarkAt returns the landmark of the last entry up to i whose leader is known. The entry need not be committed.
// earlier describes the entries before the log, as for Conflicts.
func LandmarkAt(log *wal.Log, earlier []byte, i wal.Index) Landmark {
	for _, s := range slices.Backward(joined(log, earlier)) {
		if s.first <= i && s.nonce != 0 {
			return Landmark{min(i, s.last), s.nonce}
		}
	}
	return Landmark{}
}

// Shared returns the last entry up to m that a log has in common with the log from which m was taken. ok is false if
// the log has no known entry of that leader. earlier is as for LandmarkAt.
func (m Landmark) Shared(log *wal.Log, earlier []byte) (common wal.Index, ok bool) {
	if m == (Landmark{}) {
		return 0, true
	}
	for _, s := range joined(log, earlier) {
		if s.nonce == m.nonce {
			return min(m.index, s.last), true
		}
	}
	return 0, false
}

// String returns the form that ParseLandmark reads.
func (m Landmark) String() string {
	if m == (Landmark{}) {
		return "0"
	}
	return fmt.Sprintf("%d-%016x", m.index, m.nonce)
}

// ParseLandmark reads the result of Landmark.String.
func ParseLandmark(text string) (Landmark, error) {
	if text == "0" {
		return Landmark{}, nil
	}
	number, leader, _ := strings.Cut(text, "-")
	index, indexErr := strconv.ParseUint(number, 10, 64)
	nonce, nonceErr := strconv.ParseUint(leader, 16, 64)
	if indexErr != nil || nonceErr != nil || nonce == 0 {
		return Landmark{}, fmt.Errorf("%q does not identify a log entry and its master: use 0, or a value such as 25-9f3a1c0b2d4e5f60 that a command has printed", text)
	}
	return Landmark{wal.Index(index), nonce}, nil
}
