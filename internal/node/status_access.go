package node

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console"
)

// addExposedQueues adds a note that names the queues through which a user can read a virtual topic without a grant.
func (n *Node) addExposedQueues(s *console.Status) {
	const most = 20
	n.mu.Lock()
	b := n.mu.broker
	n.mu.Unlock()
	if b == nil {
		return
	}
	queues := b.ExposedQueues()
	if len(queues) == 0 {
		return
	}
	var names []string
	for _, name := range queues[:min(len(queues), most)] {
		names = append(names, broker.Clip(name))
	}
	if len(queues) > most {
		names = append(names, fmt.Sprintf("and %d more", len(queues)-most))
	}
	s.AddNote(console.NoteExposedQueues, "a user may read these queues, but not their virtual topics: "+strings.Join(names, ", ")+"; grant read on the topics, or delete the queues")
}
