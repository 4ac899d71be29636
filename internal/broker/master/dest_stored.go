package master

import (
	"net/url"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
)

// storedTopics keeps the topics that operators create across a change of master. If permissions are configured, it
// keeps all topics, because a user without the admin permission can use only those that exist.
//
// Such a topic has a record in the queueState for as long as it is in the registry, so the limits on
// destinations also bound the records. The key is topicKeyPrefix and the name. The value is
// ordinaryTopic or operatorTopic, followed by the escaped user for whom the topic counts.
type storedTopics struct {
	master   *master
	complete bool          // the topics of earlier masters exist; guarded by the registry's lock
	restored chan struct{} // closed after complete is set
}

const (
	topicKeyPrefix = "t"
	evictedKey     = "evicted" // exists if a limit has ever removed a topic

	ordinaryTopic = "u"
	operatorTopic = "o" // not evicted when it is unused
)

// restore creates the topics of earlier masters.
func (s *storedTopics) restore() {
	ms, reg := s.master, &s.master.registry
	ms.retained.state.awaitLoaded()
	records := ms.retained.state.list(topicKeyPrefix)
	reg.mu.Lock()
	defer reg.mu.Unlock()
	for _, rec := range records {
		d := message.Destination{Kind: message.Topic, Name: strings.TrimPrefix(rec.key, topicKeyPrefix)}
		t := reg.topics[d.Name]
		if t == nil {
			t = ms.registry.addTopic(d, reg.resources.force(destinationCharge("", d)))
			reg.eviction.restored += topicWeight(d)
		}
		if user, err := url.QueryUnescape(rec.value[1:]); err == nil && user != "" {
			reg.resources.assign(&t.charge, user)
		}
		if rec.value[:1] == operatorTopic {
			t.declared.Store(true)
		}
	}
	s.complete = true
	s.addAll()
	close(s.restored)
}

// wanted reports whether the topics of clients are stored.
func (s *storedTopics) wanted() bool {
	if !s.complete || s.master.cfg.Access == nil { // restore adds the topics that are created before it
		return false
	}
	guard := s.master.cfg.Access()
	return guard != nil && guard.Permissions != nil
}

// addAll stores the topics that have no record yet. The registry's lock is held.
func (s *storedTopics) addAll() {
	for name, t := range s.master.registry.topics {
		if s.master.retained.state.get(brokerRecords, topicKeyPrefix+name) == "" {
			s.add(t, ordinaryTopic)
		}
	}
}

// add stores a topic without waiting for the log. The registry's lock is held.
func (s *storedTopics) add(t *topic, kind string) {
	if !broker.IsAdvisory(t.dest) && (kind == operatorTopic || s.wanted()) {
		s.master.retained.state.set(brokerRecords, topicKeyPrefix+t.dest.Name, kind+url.QueryEscape(t.charge.user))
	}
}

func (s *storedTopics) remove(name string) {
	s.master.retained.state.set(brokerRecords, topicKeyPrefix+name, "")
}

// noteEviction records that a limit is about to remove a topic. The registry's lock is held.
func (s *storedTopics) noteEviction(t *topic) {
	if !broker.IsAdvisory(t.dest) && s.complete { // also without permissions, because a reload can add them
		s.master.retained.state.set(brokerRecords, evictedKey, "1")
	}
}

func (s *storedTopics) evicted() bool {
	return s.master.retained.state.get(brokerRecords, evictedKey) != ""
}

// explain adds session.ErrTopicRemoved to the refusal to create a topic, if the topic may have been evicted.
func (s *storedTopics) explain(refusal error) error {
	if broker.KindOf(refusal) != broker.KindSecurity || !s.evicted() {
		return refusal
	}
	return &broker.Error{Kind: broker.KindSecurity, Detail: refusal.Error(), Err: session.ErrTopicRemoved}
}

// sync waits until the log has the earlier changes.
func (s *storedTopics) sync(op string) error {
	<-s.restored
	return s.master.retained.state.sync(op)
}

// declare creates a topic for an operator.
func (s *storedTopics) declare(op string, d message.Destination) error {
	<-s.restored
	if err := s.master.registry.declareTopic(op, d); err != nil {
		return err
	}
	reg := &s.master.registry
	reg.mu.RLock()
	if t := reg.topics[d.Name]; t != nil {
		s.add(t, operatorTopic)
	}
	reg.mu.RUnlock()
	return s.sync(op)
}
