package broker

import (
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Host is the node that a client is connected to. It has the settings and the checks that a master
// and an edge have in common. All fields are required, unless their comment says otherwise.
type Host struct {
	Access      func() *access.Guard               // returns the current users and permissions, never nil; a nil function disables access control
	LoggedIn    func(info ConnInfo, refused error) // is called once for each login, with its final outcome; must not block
	Logger      *slog.Logger
	Now         func() time.Time // returns the wall time
	Budget      *budget.Budget   // memory for large messages
	MessageSize int              // limit for the bytes of one message's body

	Scheduler      bool   // the master executes scheduler requests
	Statistics     bool   // the master answers statistics requests
	PathSeparators string // see Dotted; may be empty

	failures access.Failures

	mu         sync.Mutex
	lastLogged map[string]time.Time
}

// SizeLimits are a node's limits for one message, in bytes. The JSON API reports them to commands.
type SizeLimits struct {
	Body   int `json:"bodyBytes"`
	Header int `json:"headerBytes"` // of the headers and properties in memory; see also store.MaxHeader
}

// SizeLimits returns the limits for a message that enters the cluster at this node.
func (h *Host) SizeLimits() SizeLimits {
	return SizeLimits{h.MessageSize, int(h.Budget.Of(limits.HeaderMemory)) / limits.HeaderGrowth}
}

// CheckSize is the one check of a message's size. Every message passes it where it enters the cluster.
func (h *Host) CheckSize(m *message.Message) error { return h.SizeLimits().Check(m) }

// userSection is the most that AMQP's encoding adds to a user's name.
const userSection = 32

// Check returns an error if the body or the header of a message is too large.
func (l SizeLimits) Check(m *message.Message) error {
	size := len(m.Body)
	if m.UserID != "" && m.Format == message.Bytes { // the broker may have written the name into the sender's AMQP sections
		size -= userSection + len(m.UserID)
	}
	if size > l.Body {
		return Errorf(KindResourceLimit, "send", "the message has a body of %d bytes, and "+wording.MessageLimit+" is %d", len(m.Body), l.Body)
	}
	// A header that fits the store may use four times the limit, which is enough for the shortest named properties.
	if n := m.Size() - len(m.Body); n > 4*l.Header || n > l.Header && len(m.AppendHeader(nil)) > store.MaxHeader {
		// Bridges recognize the store's wording as a permanent refusal.
		return Errorf(KindResourceLimit, "send", wording.HeaderTooLarge+"%d bytes in memory, the limit is %d: "+
			"move properties into the body, or raise broker.memory", n, l.Header)
	}
	return nil
}

// Dotted replaces PathSeparators in a destination's name with dots, as ActiveMQ's
// destinationPathSeparatorPlugin does. Every request of a client converts its destination before
// the permission check. A name stays if keep returns true for it.
func (h *Host) Dotted(d message.Destination, keep func(message.Destination) bool) message.Destination {
	separators := h.PathSeparators
	if separators == "" || !strings.ContainsAny(d.Name, separators) {
		return d
	}
	all, err := d.Split()
	if err != nil {
		return d // the request reports the error
	}
	for i, one := range all {
		if !one.Kind.IsTemp() && strings.ContainsAny(one.Name, separators) && !keep(one) {
			all[i].Name = JoinWithDots(one.Name, separators)
		}
	}
	return Rejoin(all)
}

// ManagesJobs reports whether messages to d are scheduler requests. As in ActiveMQ, that is true
// for every queue or topic whose name begins with JobDestination, ignoring case. Temporary
// destinations are excluded, because their permissions do not depend on the name. A list of names
// is not a request; the router refuses a list that contains this name.
func (h *Host) ManagesJobs(d message.Destination) bool {
	if !h.Scheduler || d.Kind.IsTemp() {
		return false
	}
	return hasPrefixFold(d.Name, JobDestination) && !d.Composite()
}

// AnswersStatistics reports whether the plugin answers the messages to d that have a reply destination.
// Temporary destinations are excluded, because their permissions do not depend on the name.
func (h *Host) AnswersStatistics(d message.Destination) bool {
	if !h.Statistics || d.Kind.IsTemp() {
		return false
	}
	return strings.HasPrefix(d.Name, DestinationStatistics) || strings.HasPrefix(d.Name, BrokerStatistics) ||
		strings.HasPrefix(d.Name, SubscriptionStatistics)
}

// logInterval is the shortest time between two log lines about the same limit. It corresponds to
// ActiveMQ's blockedProducerWarningInterval.
const logInterval = 30 * time.Second

// ShouldLog reports whether logInterval has passed since the last log line with the same key.
func (h *Host) ShouldLog(key string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	if last, ok := h.lastLogged[key]; ok && now.Sub(last) < logInterval {
		return false
	}
	if h.lastLogged == nil || len(h.lastLogged) > 1000 {
		h.lastLogged = map[string]time.Time{}
	}
	h.lastLogged[key] = now
	return true
}
