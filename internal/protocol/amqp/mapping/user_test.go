package mapping

import (
	"bytes"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
)

// TestWithUser checks that the authenticated user replaces any user-id that the client set.
func TestWithUser(t *testing.T) {
	for name, c := range map[string]struct {
		claimed *wire.Properties
		user    string
	}{
		"no properties":    {nil, "ann"},
		"no claim":         {&wire.Properties{MessageID: "1"}, "ann"},
		"another user":     {&wire.Properties{UserID: []byte("root")}, "ann"},
		"the same user":    {&wire.Properties{UserID: []byte("ann")}, "ann"},
		"anonymous sender": {&wire.Properties{UserID: []byte("root")}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			sections, err := WithUser(wire.AppendMessage(nil, &wire.Message{Properties: c.claimed, Body: wire.Value{Value: "text"}}), c.user)
			if err != nil {
				t.Fatal(err)
			}
			w, err := wire.DecodeMessage(sections)
			if err != nil {
				t.Fatal(err)
			}
			if got := string(w.Properties.UserID); got != c.user || w.Body != (wire.Value{Value: "text"}) {
				t.Errorf("the message is from %q and has the body %v, want %q and its text", got, w.Body, c.user)
			}
		})
	}
}

// TestUserIsNotForged checks that a sender cannot show a false user to an AMQP consumer. It tries a
// JMSXUserID property, a body beyond the decoder's limits, and a bytes message that is marked as
// AMQP sections.
func TestUserIsNotForged(t *testing.T) {
	var deep any = "text"
	for range 1000 {
		deep = []any{deep}
	}
	for name, body := range map[string]any{"plain": "text", "invalid": "\xff", "deep": deep} {
		payload := wire.AppendMessage(nil, &wire.Message{Properties: &wire.Properties{UserID: []byte("root")},
			ApplicationProperties: wire.Map{{Key: "JMSXUserID", Value: "root"}}, Body: wire.Value{Value: body}})
		changed, err := WithUser(payload, "ann")
		if (err != nil) != (name == "deep") || bytes.Contains(changed, []byte("root")) {
			t.Errorf("%s: the broker stores %q, %v", name, changed, err)
		}
		m := packed(payload, time.Now())
		m.UserID, m.Destination = "ann", message.Destination{Kind: message.Queue, Name: "q"}
		sections, _ := AppendWithUser(nil, &broker.Delivery{Message: m, Destination: m.Destination}, time.Now())
		w, err := wire.DecodeAnyText(sections)
		if err != nil || string(w.Properties.UserID) != "ann" || len(w.ApplicationProperties) > 0 {
			t.Errorf("%s: the consumer gets %+v, %v", name, w, err)
		}
	}
}
