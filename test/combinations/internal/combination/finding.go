package combination

import "strings"

// A Finding is one violation in a run.
type Finding struct {
	Kind   string
	Detail string
}

// The kinds of findings besides the violations of package history.
const (
	lost        = "lost"       // a confirmed copy cannot be found; the history reports most of these
	stranded    = "stranded"   // a copy was not delivered to a consumer that was waiting for it
	leftover    = "leftover"   // a queue or subscription still holds messages after the drain
	unserved    = "unserved"   // a new subscription receives nothing
	unbalanced  = "unbalanced" // the broker's own counters do not add up
	interrupted = "error"      // a broker or client call failed or did not return
)

func (f Finding) String() string { return f.Kind + ": " + f.Detail }

// findingOf converts a violation that a history reports.
func findingOf(violation string) Finding {
	kind, detail, _ := strings.Cut(violation, ": ")
	return Finding{kind, detail}
}
