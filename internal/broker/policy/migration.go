package policy

import (
	"strings"

	"github.com/quorate/quorate/internal/message"
)

// IsMigrationQueue reports whether d is Quorate.Migration or a queue below that name. quorate migrate and
// quorate import keep their progress in these queues, and would duplicate messages if a record were lost. Wildcard
// consumers, bridges, policy entries, composite queues and a forced delivery mode therefore do not apply to them.
func IsMigrationQueue(d message.Destination) bool {
	rest, ok := strings.CutPrefix(d.Name, "Quorate.Migration")
	wholeElement := rest == "" || rest[0] == '.'
	return ok && wholeElement && d.Kind == message.Queue
}
