package released

import (
	"fmt"
	"time"
)

// The second body is uploaded in several log entries, which the history must find again.
var consumedBodies = []string{"small", large(1100 << 10)}

func writeHistory(s *scene) {
	c := s.stomp("client-id", s.name("history.client"))
	c.send(s.queue("history"), consumedBodies[0], "correlation-id", s.name("order"))
	c.send(s.queue("history"), consumedBodies[1])
	c.drain(s.queue("history"), consumedBodies...)
	s.observe("history", consumedMessages(s))
}

// consumedMessages returns the ids, clients and times that the history has for the messages of writeHistory.
func consumedMessages(s *scene) map[string]string {
	s.Helper()
	messages := list[struct{ ID, Sender, Consumer, Consumed string }](s, "message", "history", s.name("history"))
	s.equal("consumed messages", len(messages), len(consumedBodies))
	values := map[string]string{}
	for i, m := range messages {
		values[fmt.Sprint("message ", i+1)] = fmt.Sprintf("%+v", m)
	}
	return values
}

func checkHistory(s *scene) {
	if s.node.restored {
		s.Skip("a backup has no history")
	}
	s.asObserved("history", consumedMessages(s))

	type event struct{ Kind, Reason string }
	trace := result[struct{ Events []event }](s, "message", "trace", "--correlation-id", s.name("order"))
	s.equal("trace", trace.Events, []event{{"enqueued", ""}, {"left", "acknowledged"}})

	end := s.node.observations.Time // the command does not have the node's clock
	s.operator("message", "replay", s.name("history"), "--from", end.Add(-time.Hour).Format(time.RFC3339), "--until", end.Format(time.RFC3339Nano))
	s.stomp().drain(s.queue("history"), consumedBodies...)
}
