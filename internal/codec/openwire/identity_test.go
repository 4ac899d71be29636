package openwire

import (
	"reflect"
	"testing"
)

func TestTagged(t *testing.T) {
	producer := &ProducerID{ConnectionID: "ID:host-1-2-3:4", SessionID: -1, Value: 1}
	for _, id := range []*MessageID{
		{ProducerID: producer, ProducerSequenceID: 7},
		{ProducerID: producer, ProducerSequenceID: 7, TextView: "AMQP_ULONG:1"},
		{ProducerID: producer, ProducerSequenceID: 7, TextView: "ID:other:1:1:1"},
	} {
		seen := map[string]bool{id.Identity(): true}
		for _, tagged := range []*MessageID{id.Tagged("a"), id.Tagged("b"), id.Tagged("a").Tagged("a"), id.Tagged("b").Tagged("a")} {
			if seen[tagged.Identity()] || tagged.String() != id.String() || !reflect.DeepEqual(tagged.Untagged(), id) {
				t.Errorf("%s (%s) became %s (%s), and untagged %+v", id, id.Identity(), tagged, tagged.Identity(), tagged.Untagged())
			}
			seen[tagged.Identity()] = true
		}
		if !seen[id.Tagged("a").Identity()] {
			t.Errorf("%s gets another identity when it is sent again", id)
		}
		if want := id.TextView == "ID:other:1:1:1"; id.IsCopy() != want {
			t.Errorf("%s: IsCopy is not %v", id, want)
		}
	}
}

func TestShowIdentity(t *testing.T) {
	id := &MessageID{ProducerID: &ProducerID{ConnectionID: "ID:c", SessionID: 1, Value: 2}, ProducerSequenceID: 3, TextView: "ID:first"}
	m := &Message{MessageID: id}
	if err := m.ShowIdentity(); err != nil {
		t.Fatal(err)
	}
	properties, err := DecodeMap(m.Properties)
	if want := []Property{{OriginalIDProperty, "ID:first"}}; err != nil || !reflect.DeepEqual(properties, want) {
		t.Errorf("properties %v, %v, want %v", properties, err, want)
	}
	if m.MessageID.String() != "ID:c:1:2:3" || id.String() != "ID:first" {
		t.Errorf("the message has the id %s, and its acknowledgement %s", m.MessageID, id)
	}
}
