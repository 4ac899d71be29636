package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// A coverage shows which topics of the new broker deliver to a subscription that its owner has created there. ActiveMQ
// silently omits the topics that the owner may not read. Each topic that existed at the time of the test maps to nil
// or to a refusal. ActiveMQ attaches later topics regardless of the owner's permissions.
type coverage map[string]error

// coverageProbeLife limits how long a probe stays in a subscription after an interruption.
const coverageProbeLife = time.Minute

// testCoverage tests the subscriptions that need their owners, once they have a message to move. It skips one with a
// backlog at the new broker, because a probe would wait behind that backlog.
func (m *mover) testCoverage(ctx context.Context, streams []*stream) error {
	for _, s := range streams {
		key := [2]string{s.sub.Client, s.sub.Name}
		if s.found == nil || !m.needsOwner(s.sub) || s.head() == nil || s.tested || m.covered[key] != nil {
			continue
		}
		s.tested = true
		backlog, err := s.showsBacklog(ctx)
		if err == nil && !backlog {
			m.covered[key], err = m.probeTopics(ctx, s)
		}
		if err != nil {
			return fmt.Errorf("test the topics of the subscription %s at the new broker: %w", s.sub, err)
		}
	}
	return nil
}

// probeTopics sends a probe to each topic that an empty subscription matches, and takes it out again. Only the
// consumer of this function can receive the probe. The result is nil if another message arrives.
func (m *mover) probeTopics(ctx context.Context, s *stream) (_ coverage, err error) {
	r, err := s.found.open(ctx, s.to)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.close(ctx)) }()
	w, covered := &writer{conn: s.to, path: m.from.brokerPath(), target: r}, coverage{}
	for _, name := range m.topics {
		if !topicsOverlap(s.sub.Topic, name) {
			continue
		}
		probe, err := w.trialCopy(s.head(), false) // its headers satisfy the selector
		if err != nil {
			return nil, &peer.Refused{Message: err.Error()}
		}
		probe.Destination, probe.Persistent = &wire.Destination{Kind: wire.TypeTopic, Name: name}, false
		probe.Timestamp, probe.Expiration = time.Now().UnixMilli(), time.Now().Add(coverageProbeLife).UnixMilli()
		if probe.Properties, err = probeProperties(probe.Properties, 0); err != nil {
			return nil, err
		}
		err = m.publishProbe(ctx, w, probe)
		if _, refused := errors.AsType[*peer.Refused](err); refused || errors.Is(err, errCopies) { // the topic may have no pending message
			covered[name] = fmt.Errorf("test whether topic://%s feeds the subscription %s at the new broker: %w", name, s.sub, err)
			continue
		} else if err != nil {
			return nil, err
		}
		switch d, err := r.pullOne(ctx); {
		case err != nil:
			return nil, err
		case d == nil:
			covered[name] = &peer.Refused{Message: fmt.Sprintf("a test message to topic://%s has not reached the subscription %s at the new broker: permit its application to read that topic, "+
				"let it consume its backlog there, unsubscribe and subscribe again, and run this again. Alternatively, let it consume its messages at the old broker", name, s.sub)}
		case d.Message.MessageID.Identity() != probe.MessageID.Identity():
			return nil, nil
		default:
			if covered[name] = r.commitAck(ctx, []*wire.MessageDispatch{d}); covered[name] != nil {
				return nil, covered[name]
			}
		}
	}
	return covered, nil
}

// publishProbe sends a probe of probeTopics. The copies of virtual destinations lose its target, so they are removed
// like those of a batch.
func (m *mover) publishProbe(ctx context.Context, w *writer, probe *wire.Message) error {
	routed := &writer{conn: m.to, path: w.path} // the prober uses one connection
	if err := m.findCopies(ctx, routed, []*wire.MessageDispatch{{Message: probe}}, false); err != nil {
		return err
	}
	if len(routed.copies) == 0 {
		return w.conn.Ask(ctx, probe)
	}
	tx := w.conn.newTransaction()
	copies := routed.copiesRecord(tx, m.from.String())
	last, err := copies.message()
	if err != nil {
		return err
	}
	if err := w.conn.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	for _, sent := range []*wire.Message{probe, w.conn.assignID(last)} {
		if err := w.conn.sendIn(ctx, tx, sent); err != nil {
			return err
		}
	}
	if err := w.conn.step(ctx, tx, wire.CommitOnePhase); err != nil {
		return err
	}
	return m.removeCopies(ctx, copies)
}

// checkCovered refuses a message unless the new broker is known to deliver it to the subscription of s.
func (m *mover) checkCovered(s *stream, d *wire.MessageDispatch) (refusal error) {
	if !m.needsOwner(s.sub) {
		return nil
	}
	covered := m.covered[[2]string{s.sub.Client, s.sub.Name}]
	for _, name := range topicsOf(d) {
		switch _, exists := slices.BinarySearch(m.topics, name); {
		case !topicsOverlap(s.sub.Topic, name):
		case covered == nil && exists:
			refusal = &peer.Refused{Message: fmt.Sprintf("the subscription %s may not get topic://%s at the new broker, and its backlog there prevents a test: "+
				"let its application consume that backlog, stop the application, and run this again", s.sub, name)}
		case covered[name] == nil:
			return nil
		default:
			refusal = cmp.Or(refusal, covered[name])
		}
	}
	return refusal
}
