package audit

import (
	"maps"
	"slices"
	"time"
)

// Merge joins one page of each node's log to at most limit entries, newest first. It also returns the Query.Before
// of each node that has further records.
//
// A search may end a page early. Merge returns nothing that is older than the end of such a page, because that
// node may have newer matches.
func Merge(pages map[string]Page, limit int) (merged []Entry, next map[string]string) {
	nodes, rest := slices.Sorted(maps.Keys(pages)), map[string][]Entry{}
	for node, p := range pages {
		rest[node] = p.Records
	}
	// head returns the time of the node's next record. If its page is used up, that is the latest possible time.
	head := func(node string) time.Time {
		if len(rest[node]) > 0 {
			return rest[node][0].Time
		}
		return pages[node].Reached
	}
	exhausted := func(node string) bool { return len(rest[node]) == 0 && pages[node].Next == "" }
	for nodes = slices.DeleteFunc(nodes, exhausted); len(nodes) > 0 && len(merged) < limit; nodes = slices.DeleteFunc(nodes, exhausted) {
		node := slices.MaxFunc(nodes, func(a, b string) int { return head(a).Compare(head(b)) })
		if len(rest[node]) == 0 {
			break
		}
		e := rest[node][0]
		e.Node = node
		merged, rest[node] = append(merged, e), rest[node][1:]
	}
	next = map[string]string{}
	for _, node := range nodes {
		if next[node] = pages[node].Next; len(rest[node]) > 0 {
			next[node] = rest[node][0].Position
		}
	}
	return merged, next
}
