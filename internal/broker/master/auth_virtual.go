package master

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// mayCollect checks that a grant of the user covers every virtual topic that would feed a new queue.
func (a *authorizer) mayCollect(queue string) error {
	p := a.Principal.Load()
	topic := a.master.rules().Virtual.UncoveredTopic(p.Guard.Permissions, p.User, queue)
	if topic == "" {
		return nil
	}
	return a.checkAccess((*access.Guard).CheckAll, access.Read, message.Destination{Kind: message.Topic, Name: topic})
}

// opensTopic reports whether creating the dead letter queue of source would give a user the messages of a virtual topic
// without a grant. A user who chooses the name of the source also chooses that of its dead letter queue. A suffix on
// a consumer queue leaves no such choice, because the source has needed a grant.
func (dl *deadLetterRouter) opensTopic(source, to message.Destination) bool {
	ms := dl.master
	virtual := &ms.rules().Virtual
	if ms.cfg.Access == nil || !virtual.IsConsumerQueue(to.Name) || ms.registry.has(to) {
		return false
	}
	if source.Kind == message.Queue && strings.HasPrefix(to.Name, source.Name) && virtual.IsConsumerQueue(source.Name) {
		return false
	}
	return virtual.Exposes(ms.cfg.Access(), to.Name)
}

// ExposedQueues returns the consumer queues that some user may read without a grant that covers their
// virtual topics. Such a queue is older than the permissions, or another user has created it.
func (b *Broker) ExposedQueues() []string {
	ms := b.current()
	if ms == nil || b.cfg.Access == nil || b.cfg.Access().Permissions == nil {
		return nil
	}
	ms.registry.mu.RLock()
	queues := slices.Collect(maps.Keys(ms.registry.queues))
	ms.registry.mu.RUnlock()
	return ms.exposure.filter(b.cfg.Access(), ms.rules(), queues)
}

// An exposureCache remembers which queues are exposed, because finding out involves every user.
type exposureCache struct {
	mu      sync.Mutex
	guard   *access.Guard
	rules   *ruleSet
	exposed map[string]bool
}

// filter returns the exposed ones of all queues, sorted.
func (e *exposureCache) filter(guard *access.Guard, rules *ruleSet, queues []string) (found []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.guard != guard || e.rules != rules || len(e.exposed) > 2*len(queues) { // most of the queues were deleted
		e.guard, e.rules, e.exposed = guard, rules, nil
	}
	for _, name := range queues {
		exposed, known := e.exposed[name]
		if !known {
			exposed = rules.Virtual.Exposes(guard, name)
			put(&e.exposed, name, exposed)
		}
		if exposed {
			found = append(found, name)
		}
	}
	slices.Sort(found)
	return found
}
