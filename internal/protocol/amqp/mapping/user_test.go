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
		sections, _ := Append(nil, &broker.Delivery{Message: m, Destination: m.Destination}, time.Now())
		w, err := wire.DecodeAnyText(sections)
		if err != nil || string(w.Properties.UserID) != "ann" || len(w.ApplicationProperties) > 0 {
			t.Errorf("%s: the consumer gets %+v, %v", name, w, err)
		}
	}
}

// A broker that names no senders removes their claims too, and leaves other messages alone.
func TestAnonymousSender(t *testing.T) {
	body := wire.Data{make([]byte, 100_000)}
	for name, w := range map[string]*wire.Message{
		"user-id":  {Properties: &wire.Properties{UserID: []byte("root")}, Body: body},
		"property": {ApplicationProperties: wire.Map{{Key: "JMSXUserID", Value: "root"}}, Body: body},
	} {
		d := &broker.Delivery{Message: packed(wire.AppendMessage(nil, w), time.Now())}
		sections, _ := Append(nil, d, time.Now())
		large, err := EncodeLarge(ownBudget{}, d, time.Now())
		if err != nil || bytes.Contains(bytes.Join(append(large.Parts, sections), nil), []byte("root")) {
			t.Errorf("%s: the consumer sees the claim (%v)", name, err)
		}
	}
	const mistyped = "\x00\x53\x73\xc0\x08\x02\x40\xa1\x04root\x00\x53\x77\x40" // the user-id is a string
	if got, err := WithUser([]byte(mistyped), ""); err != nil || bytes.Contains(got, []byte("root")) {
		t.Errorf("an invalid user-id becomes %q (%v)", got, err)
	}
	usual := wire.AppendMessage(nil, &wire.Message{Properties: &wire.Properties{MessageID: "1", Subject: wire.Some("s")}, Body: body})
	if n := testing.AllocsPerRun(1, func() { _, _ = WithUser(usual, "") }); n > 0 {
		t.Errorf("a message without a claim needs %v allocations", n)
	}
}
