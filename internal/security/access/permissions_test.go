package access

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// TestEntries compares the matching entries with the results of ActiveMQ's DefaultAuthorizationMap.
func TestEntries(t *testing.T) {
	text, err := os.ReadFile("testdata/entries.txt")
	if err != nil {
		t.Fatal(err)
	}
	p := &Permissions{}
	for pattern := range strings.FieldsSeq(`* *.* *.> *.b > A.b a a.* a.*.c a.> a..b a.b a.b.> a.b.c b.>`) {
		p.Entries = append(p.Entries, Entry{Kind: Queue, Pattern: pattern}, Entry{Kind: Topic, Pattern: pattern}) // enough for an index
	}
	for line := range strings.Lines(string(text)) {
		name, want, ok := strings.Cut(strings.TrimSpace(line), ":")
		if !ok || line[0] == '#' {
			continue
		}
		var got []string
		for _, e := range p.matching(Destination{Queue, name}) {
			got = append(got, e.Pattern)
		}
		slices.Sort(got)
		if got := strings.Join(got, " "); got != strings.TrimSpace(want) {
			t.Errorf("%s:\n got %s\nwant%s", name, got, want)
		}
	}
}

func TestAsk(t *testing.T) {
	p := &Permissions{
		Entries: []Entry{
			{Kind: Queue, Pattern: ">", Read: []string{"admins"}, Write: []string{"admins"}, Admin: []string{"admins"}, At: "line 1"},
			{Kind: Queue, Pattern: "orders.>", Read: []string{"clerks"}, Write: []string{"shops", "clerks"}, At: "line 2"},
			{Kind: Queue, Pattern: "orders.eu", Read: []string{"*"}, At: "line 3"},
			{Kind: Queue, Pattern: "orders.eu", Admin: []string{"shops"}, At: "line 4"},
			{Kind: Topic, Pattern: "orders.>", Read: []string{"shops"}, At: "line 5"},
		},
		Default: &Entry{Write: []string{"robots"}, At: "line 6"},
		Temp:    &Entry{Read: []string{"*"}, Admin: []string{"clerks"}, At: "line 7"},
	}
	ids := map[string]*Identity{
		"root": {User: "root", Groups: []string{"admins"}, Named: true}, "ann": {User: "ann", Groups: []string{"clerks"}, Named: true},
		"bob": {User: "bob", Groups: []string{"shops"}, Named: true}, "r2": {User: "r2", Groups: []string{"robots"}, Named: true}, "nil": {User: "nil"},
	}
	for _, c := range []struct {
		user  string
		right Right
		kind  Kind
		name  string
		want  Answer
	}{
		{"root", Read, Queue, "orders.eu", Answer{true, "line 3"}}, // "*" includes the admins
		{"root", Write, Queue, "orders.eu", Answer{true, "line 1"}},
		{"ann", Write, Queue, "orders.eu", Answer{true, "line 2"}},
		{"ann", Create, Queue, "orders.eu", Answer{false, "line 3, line 4, line 2, line 1, line 6"}},
		{"bob", Delete, Queue, "orders.eu", Answer{true, "line 4"}},
		{"bob", Read, Queue, "orders.us", Answer{false, "line 2, line 1, line 6"}},
		{"bob", Read, Queue, "orders.*", Answer{true, "line 3"}}, // each matching queue is checked separately
		{"bob", Read, Queue, "orders.>", Answer{false, "line 2, line 1, line 6"}},
		{"bob", Read, Topic, "orders.us", Answer{true, "line 5"}},
		{"r2", Write, Topic, "prices", Answer{true, "line 6"}},
		{"r2", Read, Topic, "prices", Answer{false, "line 6"}},
		{"ann", Create, TempQueue, "x", Answer{true, "line 7"}},
		{"bob", Create, TempTopic, "x", Answer{false, "line 7"}},
		{"r2", Write, TempQueue, "x", Answer{false, "line 7"}},
		{"nil", Read, Queue, "orders.eu", Answer{false, "line 3, line 4, line 2, line 1, line 6"}},
	} {
		for range 2 { // the second call uses the cache
			if got := p.Ask(ids[c.user], c.right, Destination{c.kind, c.name}); got != c.want {
				t.Errorf("%s %s %s://%s: got %v, want %v", c.user, c.right, c.kind, c.name, got, c.want)
			}
		}
	}
	p.Temp, p.Default, p.Entries = nil, nil, nil
	if got := p.Ask(ids["nil"], Write, Destination{TempQueue, "x"}); !got.Allowed {
		t.Errorf("without an entry for them, temporary destinations are refused: %v", got)
	}
	if got := p.Ask(ids["root"], Read, Destination{Queue, "new"}); got.Allowed {
		t.Errorf("without any entry everything is allowed: %v", got)
	}
}

func TestCacheIsBounded(t *testing.T) {
	p := &Permissions{Default: &Entry{Read: []string{"*"}}}
	for i := range int(limits.PermissionMemory.Base) / cacheOverhead {
		p.matching(Destination{Queue, strings.Repeat("x", i%7) + string(rune('a'+i%26)) + string(rune(0x4e00+i))})
	}
	if n := len(p.cache.of); n >= int(limits.PermissionMemory.Base)/cacheOverhead {
		t.Errorf("all %d destinations are cached", n)
	}
	for i := range 1000 {
		p.matching(Destination{Topic, strings.Repeat("x", 10_000+i)})
	}
	bytes := 0
	for d := range p.cache.of {
		bytes += len(d.Name)
	}
	if bytes > int(limits.PermissionMemory.Base) {
		t.Errorf("the cache holds %d bytes of names, want at most %d", bytes, int(limits.PermissionMemory.Base))
	}
}

// FuzzHolds checks that an entry applies to a name without wildcards if and only if its pattern
// matches the name.
func FuzzHolds(f *testing.F) {
	f.Add("a.*.c", "a.b.c")
	f.Add("a.>", "a")
	f.Add("*.>", "a.b")
	f.Fuzz(func(t *testing.T, pattern, name string) {
		p, n := strings.Split(pattern, "."), strings.Split(name, ".")
		if len(p) > 20 || slices.Contains(p[:len(p)-1], ">") || slices.Contains(n, "*") || slices.Contains(n, ">") {
			return
		}
		want := len(p) == len(n) || p[len(p)-1] == ">" && len(n) >= len(p)-1
		for i := range min(len(p), len(n)) {
			want = want && (p[i] == "*" || p[i] == ">" || p[i] == n[i])
		}
		if got := wildcard.PermissionApplies(p, n); got != want {
			t.Errorf("%q for %q: got %v, want %v", pattern, name, got, want)
		}
	})
}
