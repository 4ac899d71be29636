package message

import (
	"reflect"
	"testing"
)

func TestIdentityIsStored(t *testing.T) {
	for name, c := range map[string]struct {
		native *Native
		shown  string
	}{
		"plain":                  {nil, "ID:c:1:1:1"},
		"AMQP with an id":        {&Native{ID: "ID:AMQP_ULONG:1", Before: []byte("b"), After: []byte("a"), Properties: 2}, "ID:AMQP_ULONG:1"},
		"AMQP without an id":     {&Native{Before: []byte("b"), After: []byte("a")}, "ID:c:1:1:1"},
		"AMQP that was too long": {&Native{ID: "ID:chosen", Form: Lost}, "ID:chosen"},
	} {
		t.Run(name, func(t *testing.T) {
			m := &Message{ID: "ID:c:1:1:1", Destination: Destination{Queue, "q"}, Properties: []Property{{"p", int32(1)}}, Native: c.native}
			got, err := DecodeHeader(m.WithIdentity("ID:first:1:1:1").WithIdentity("ID:second:1:1:1").AppendHeader(nil))
			if err != nil {
				t.Fatal(err)
			}
			if got.Key() != "ID:second:1:1:1" || got.ID != c.shown || got.JMSMessageID() != c.shown || !reflect.DeepEqual(got.Properties, m.Properties) {
				t.Errorf("decoded %+v", got)
			}
			if n := c.native; n != nil && n.Form != Lost && (string(got.Native.Before) != "b" || got.Native.Properties != n.Properties) {
				t.Errorf("the AMQP sections are %+v, want %+v", got.Native, n)
			}
			if m.Key() != "ID:c:1:1:1" {
				t.Errorf("the original has the key %q", m.Key())
			}
		})
	}
}

// The stored header has the identity in ID, and the JMSMessageID in Native.
func TestIdentityInThePreviousFormat(t *testing.T) {
	to := Destination{Queue, "q"}
	now := (&Message{ID: "ID:c:1:1:1", Destination: to}).WithIdentity("ID:copy:1:1:1")
	before := &Message{ID: "ID:copy:1:1:1", Destination: to, Native: &Native{ID: "ID:c:1:1:1", Form: Lost, Properties: -1}}
	if got, want := now.AppendHeader(nil), before.AppendHeader(nil); string(got) != string(want) {
		t.Errorf("header %q, want %q", got, want)
	}

	before.ID, before.Native.ID = "ID:repeat", "" // as in a stored repetition of a scheduled message
	got, err := DecodeHeader(before.AppendHeader(nil))
	if err != nil || got.Key() != "ID:repeat" || got.JMSMessageID() != "ID:repeat" {
		t.Errorf("decoded %+v, %v", got, err)
	}
}
