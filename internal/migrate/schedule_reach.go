package migrate

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/wording"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// A reach lists every destination to which Quorate's routing rules can lead the jobs for one destination, regardless
// of their filters. It serves both directions of a move, because both brokers need the same rules.
type reach struct {
	destinations []wire.Destination // may be patterns; nil if no broker answers
	filters      []hold             // for the filters that read a header which a move can change
	diverts      bool               // a filter may decide whether the destination keeps a message
	problem      string             // why no such job may leave the old broker
	compared     bool               // see compareRules
}

// reachOf returns the reach of a destination, which may be nil. It asks the brokers once per attempt.
func (m *mover) reachOf(ctx context.Context, to *wire.Destination) (*reach, error) {
	r := new(reach)
	if to == nil {
		return r, nil
	}
	if known := m.reaches[*to]; known != nil {
		return known, nil
	}
	for _, conn := range []*connection{m.from, m.to} {
		if err := m.askReach(ctx, conn, to, r); err != nil && !errors.Is(err, errNoScheduler) { // checkScheduler stops the jobs
			return nil, fmt.Errorf("read the routing rules for %s: %w", destinationURI(to), err)
		}
	}
	if m.reaches == nil {
		m.reaches = map[wire.Destination]*reach{}
	}
	m.reaches[*to] = r
	return r, nil
}

// askReach adds a broker's answer to r. The answer is JSON in hexadecimal pages.
func (m *mover) askReach(ctx context.Context, conn *connection, to *wire.Destination, r *reach) error {
	var answer struct {
		Queues, Topics, Filters []string
		Diverts                 bool
	}
	for text := []byte(nil); json.Unmarshal(text, &answer) != nil; {
		refusal, err := m.askScheduler(ctx, conn, wire.Property{Name: propReachOf, Value: destinationURI(to)}, wire.Property{Name: propReachOffset, Value: int64(len(text))})
		if _, why, refused := strings.Cut(refusal, wording.ReachUnknown); refused {
			r.problem = fmt.Sprintf("%s does not report its routing rules: fix the cause, and run this again (%s)", conn, why)
			return err
		}
		_, page, answered := strings.Cut(refusal, wording.ReachPage)
		if err != nil || !answered {
			return err
		}
		if text, err = hex.AppendDecode(text, []byte(page)); err != nil || page == "" {
			return errors.New("the answer is incomplete: run this again")
		}
	}
	r.destinations, r.diverts = append(r.destinations, partsOf(to)...), r.diverts || answer.Diverts
	for _, name := range answer.Queues {
		r.destinations = append(r.destinations, wire.Destination{Kind: wire.TypeQueue, Name: activeMQName(name)})
	}
	for _, name := range answer.Topics {
		r.destinations = append(r.destinations, wire.Destination{Kind: wire.TypeTopic, Name: activeMQName(name)})
	}
	for _, text := range answer.Filters {
		r.filters = append(r.filters, m.headerHolds(text, "a filteredDestination after "+destinationURI(to), m.jobRemedy(), nil)...)
	}
	return nil
}

// compareRules sets r.problem if an old ActiveMQ routes the first job of a destination beyond its reach.
func (m *mover) compareRules(ctx context.Context, j *job, r *reach) {
	if r.compared || r.destinations == nil || m.from.isQuorate() || m.prober.dead >= maxDead {
		return
	}
	r.compared = true
	for _, d := range m.probeJob(ctx, j) {
		d.Name = strings.ReplaceAll(d.Name, "&sbquo;", ",") // the spelling of a list in an advisory
		covers := func(p wire.Destination) bool { return p.Kind == d.Kind && overlap(kindOf(&d), p.Name, d.Name) }
		if temporary := strings.HasPrefix(d.Name, "ID:"); !temporary && !slices.ContainsFunc(r.destinations, covers) {
			r.problem = fmt.Sprintf("only the old broker routes %s to %s: copy that rule to the new broker, also before an import, and run this again",
				destinationURI(j.listed.OriginalDestination), destinationURI(&d))
		}
	}
}

// probeJob returns destinations to which ActiveMQ routes a job, or nil. It can miss one, because a filter can
// distinguish the probe from the job.
func (m *mover) probeJob(ctx context.Context, j *job) []wire.Destination {
	conn, to := m.to, j.listed.OriginalDestination
	if conn.isQuorate() {
		conn = m.probing
	}
	if conn == nil || to == nil {
		return nil
	}
	reached, err := m.prober.send(ctx, &writer{conn: conn}, newProbe(*to, j.listed, nil))
	if err != nil || len(reached[0]) == 0 {
		return nil
	}
	return append(reached[0], partsOf(to)...)
}
