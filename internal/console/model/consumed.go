package model

import (
	"sync"
	"time"

	"github.com/quorate/quorate/internal/broker"
)

// ConsumedRole is the role that reads consumed messages. A monitor's login is stored in other systems, and must not
// reveal all messages of the last day.
const ConsumedRole = Operator

const (
	readAuditInterval = 10 * time.Minute // the web console repeats its request every few seconds, and an export has many pages
	maxAuditedReads   = 1000
)

// auditedReads remembers the reads of consumed messages that the audit log has.
type auditedReads struct {
	mu sync.Mutex
	at map[consumedRead]time.Time
}

type consumedRead struct {
	user, on string
	refused  bool
}

// isNew reports whether a read needs a record, and remembers it.
func (a *auditedReads) isNew(read consumedRead, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if last, known := a.at[read]; known && now.Sub(last).Abs() < readAuditInterval {
		return false
	}
	if a.at == nil || len(a.at) >= maxAuditedReads {
		a.at = map[consumedRead]time.Time{}
	}
	a.at[read] = now
	return true
}

// AuditConsumed records that the user has read the consumed messages of a source, or has tried to. The record has no
// filters, which may be personal data.
func (s *Session) AuditConsumed(source string, err error) {
	refused := broker.KindOf(err) == broker.KindSecurity
	if err != nil && !refused {
		return
	}
	if source = broker.Clip(source); s.reads.isNew(consumedRead{s.User.Name, source, refused}, s.now()) {
		s.audit("read consumed messages", source, err)
	}
}
