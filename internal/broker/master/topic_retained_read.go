package master

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// retainedTopics lists the topics whose retained messages a subscriber of d receives.
func (c *localConn) retainedTopics(d message.Destination) (relaywire.RetainedTopics, error) {
	ret := &c.master.retained
	select {
	case <-ret.loaded:
	case <-c.Ctx.Done():
		return relaywire.RetainedTopics{}, broker.ErrConnectionClosed
	}
	converted := c.master.dotted(d)
	names, last := ret.topicsOf(converted.Name)
	if converted != d { // a message from before the path separator applies unless its converted topic has one
		older, _ := ret.topicsOf(d.Name)
		names = append(names, slices.DeleteFunc(older, func(name string) bool {
			_, replaced := slices.BinarySearch(names, c.master.separators.dottedTopics(name))
			return replaced
		})...)
		slices.Sort(names)
		names = slices.Compact(names)
	}
	return relaywire.RetainedTopics{Names: names, Last: last}, nil
}

func (c *localConn) Retained(d message.Destination) iter.Seq2[broker.Retained, error] {
	topics, err := c.retainedTopics(d)
	if err != nil {
		return func(yield func(broker.Retained, error) bool) {
			yield(broker.Retained{}, broker.ClosedError("read retained messages"))
		}
	}
	if len(topics.Names) == 0 {
		return nil
	}
	return func(yield func(broker.Retained, error) bool) {
		for _, name := range topics.Names {
			m, err := c.readRetained(name, topics.Last, relaywire.AnyBody)
			if err == nil && m.Message == nil {
				continue
			}
			if !yield(m, err) || err != nil {
				return
			}
		}
	}
}

// readRetained returns the retained message of a topic. The message is nil if there is none, or if
// the user may not read the topic. A message after the position last is recent.
func (c *localConn) readRetained(name string, last store.Pos, maxBody int) (broker.Retained, error) {
	topic := message.Destination{Kind: message.Topic, Name: name}
	if c.auth().mayRead(topic, false) != nil {
		return broker.Retained{}, nil
	}
	m, at, err := c.master.retained.read(c.Ctx, name, maxBody)
	if m != nil {
		m = c.master.keepHidden(withoutRecordedTopics(m), m, topic)
		m.Destination = topic
	}
	return broker.Retained{Message: m, Recent: last.Less(at)}, err
}

// topicsOf returns the sorted topics that a pattern reaches and that have a retained message, and the
// highest position in the index.
func (ret *retainedStore) topicsOf(pattern string) (names []string, last store.Pos) {
	ret.mu.Lock()
	defer ret.mu.Unlock()
	isAdvisory := strings.HasPrefix(pattern, broker.AdvisoryPrefix)
	for name := range ret.names.Reached(pattern) {
		if !isAdvisory || wildcard.Match(pattern, name) {
			names = append(names, name)
		}
	}
	return names, ret.last
}

var errLargeBody = errors.New("the retained body exceeds the requested size")

// read returns the retained message of a topic and its position. The message is nil if there is
// none. It still has its records of topics. A body above maxBody bytes results in errLargeBody. ctx is that of a connection.
func (ret *retainedStore) read(ctx context.Context, topic string, maxBody int) (*message.Message, store.Pos, error) {
	for {
		ret.mu.Lock()
		e := ret.topics[topic]
		if e != nil && e.expired(ret.master.now()) {
			ret.remove(ret.dropExpired(topic, nil))
			e = nil
		}
		ret.mu.Unlock()
		if e == nil || e.cleared {
			return nil, store.Pos{}, nil
		}
		st, err := ret.box.walk().at(e.pos)
		if err != nil {
			return nil, e.pos, storeError("read a retained message", err)
		}
		if st == nil {
			if _, err := ret.master.cfg.Store.Body(ret.box.id, &store.Stored{Pos: e.pos}); errors.Is(err, store.ErrLost) {
				return nil, store.Pos{}, nil
			}
			continue // a newer message has replaced it
		}
		if maxBody != relaywire.AnyBody && st.BodySize > maxBody {
			return nil, e.pos, errLargeBody
		}
		m, err := message.DecodeHeader(st.Header)
		if err == nil {
			m.Body, err = ret.box.sharedBody(ctx, st)
		}
		if errors.Is(err, budget.ErrCanceled) {
			return nil, e.pos, broker.ErrConnectionClosed
		}
		if errors.Is(err, store.ErrLost) {
			return nil, store.Pos{}, nil
		}
		if errors.Is(err, store.ErrNotFound) {
			continue // a newer message has replaced it since Load
		}
		if err != nil {
			return nil, e.pos, &broker.Error{Kind: broker.KindInternal, Op: "read a retained message", Err: err}
		}
		return m, e.pos, nil
	}
}

// position returns the position of a topic's retained message, or zero.
func (ret *retainedStore) position(topic string) store.Pos {
	ret.mu.Lock()
	defer ret.mu.Unlock()
	if e := ret.topics[topic]; e != nil {
		return e.pos
	}
	return store.Pos{}
}
