package replica

import "github.com/quorate/quorate/internal/base/varint"

// This file serves a cluster that still has nodes of release 0.5. Delete the file together with its call in decodeReport.

// lacksClock reports whether the rest of a report is that of release 0.5, which ends before the clock.
func lacksClock(rest *varint.Reader) bool { return len(rest.B) == 0 }
