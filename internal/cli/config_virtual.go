package cli

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/config"
)

// virtualTopicNotes names the permission entries whose users cannot create every consumer queue that the entry
// matches. The notes are no warnings, because that is the purpose of an entry such as Consumer.shop.>.
func virtualTopicNotes(cfg *config.Config) (notes []string) {
	virtual := &cfg.Messaging.Virtual
	if cfg.Access == nil || len(virtual.Topics) == 0 {
		return nil
	}
	if cfg.Access.Directory != nil {
		return []string{"the permissions in LDAP were not checked: creating the queue of a virtual topic needs read on that topic, or an entry that names it"}
	}
	for _, e := range virtual.UncoveredEntries(cfg.Access) {
		notes = append(notes, fmt.Sprintf("%s: %s can create the queues %s only for the virtual topics that they may read, or that another entry names",
			e.At, strings.Join(e.Users, ", "), e.Queues))
	}
	return notes
}
