//go:build linux

package limits

import (
	"slices"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

// A message with more values than the AMQP decoder allows is not refused. It is passed on as bytes.
func TestAMQPMessageWithTooManyValues(t *testing.T) {
	const lists, values = 50, 60_000 // the client decodes at most 65,536 values in one list
	n := start(t)
	session := n.amqpSession(n.amqp())
	sender, err := session.NewSender(t.Context(), "topic://t", nil)
	check(t, err)
	receiver, err := session.NewReceiver(t.Context(), "topic://t", nil)
	check(t, err)
	other := n.stomp()
	check(t, other.ask("SUBSCRIBE", "id:1", "destination:/topic/t"))

	check(t, sender.Send(t.Context(), &amqp.Message{Value: slices.Repeat([]any{make([]any, values)}, lists)}, nil))
	m, err := receiver.Receive(t.Context(), nil)
	check(t, err)
	if list, _ := m.Value.([]any); len(list) != lists {
		t.Errorf("the AMQP consumer got a %T with %d lists, want %d", m.Value, len(list), lists)
	}
	head, err := other.in.ReadString(0) // up to the first zero byte of the encoded message
	check(t, err)
	if !strings.Contains(head, "content-length:") {
		t.Errorf("the STOMP consumer got no binary body: %.300q", head)
	}
}
