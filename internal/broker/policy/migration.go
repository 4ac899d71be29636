package policy

import (
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// IsMigrationQueue reports whether d is Quorate.Migration or a queue below that name. quorate migrate and
// quorate import keep their progress in these queues, and would duplicate messages if a record were lost. Wildcard
// consumers, bridges, policy entries, composite queues and a forced delivery mode therefore do not apply to them.
func IsMigrationQueue(d message.Destination) bool {
	return d.Kind == message.Queue && access.IsMigrationQueue(d.Name)
}
