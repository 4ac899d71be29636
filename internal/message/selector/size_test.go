package selector

import (
	"runtime"
	"strings"
	"testing"
)

func liveHeap() int {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its contents for one collection
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// The broker's limits count Size, so no kind of selector may take much more heap than Size reports.
func TestSizeCoversTheHeap(t *testing.T) {
	for name, c := range map[string]struct {
		text   string
		copies int
	}{
		"usual":            {"region = 'EU' AND price > 100", 2000},
		"comparisons":      {strings.Repeat("a=1 OR ", 2000) + "b", 4},
		"sum":              {strings.Repeat("a+", 8000) + "b>0", 2},
		"IN":               {"a IN (" + strings.Repeat("'',", 5000) + "'')", 10},
		"LIKE":             {"a LIKE '" + strings.Repeat("%a", 8000) + "'", 4},
		"LIKE, singles":    {"a LIKE '" + strings.Repeat("_", 16000) + "'", 4},
		"replacement":      {"REPLACE(a, 'x', '" + strings.Repeat("$0", 8000) + "') = 'a'", 4},
		"classes":          {"REGEX('" + strings.Repeat(`\pL`, 100) + "', a)", 4},
		"anchored classes": {`REGEX('^\pL{200}$', a)`, 2},
		"anchors":          {`REGEX('^` + strings.Repeat(`\b`, 200) + `\pL$', a)`, 2},
		"expressions":      {strings.Repeat("REGEX('a', a) OR ", 300) + "b", 4},
	} {
		all, size, before := make([]*Selector, c.copies), 0, liveHeap()
		for i := range all {
			var err error
			if all[i], err = Parse(strings.Clone(c.text)); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			size += all[i].Size()
		}
		heap := liveHeap() - before
		runtime.KeepAlive(all)
		t.Logf("%s: Size %d, heap %d", name, size/c.copies, heap/c.copies)
		if heap > size*3/2 || size > 10*heap {
			t.Errorf("%s: Size reports %d bytes, and the heap has %d", name, size, heap)
		}
	}
}
