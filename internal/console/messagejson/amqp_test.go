package messagejson

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/amqp/mapping"
)

func order(body any) *wire.Message {
	return &wire.Message{
		Header:                &wire.Header{Durable: wire.Some(true)},
		MessageAnnotations:    wire.Map{{Key: wire.Symbol("x-opt-note"), Value: wire.Timestamp(7)}},
		Properties:            &wire.Properties{MessageID: uint64(9), Subject: wire.Some("order"), CreationTime: wire.Some[wire.Timestamp](5)},
		ApplicationProperties: wire.Map{{Key: "count", Value: uint16(3)}, {Key: "colour", Value: wire.Symbol("red")}, {Key: "gone", Value: true}, {Key: "sizes", Value: wire.Array{uint8(1)}}},
		Body:                  body,
		Footer:                wire.Map{{Key: wire.Symbol("sum"), Value: wire.UUID{1}}},
	}
}

// amqpSamples has a message for each form in which the broker stores AMQP sections.
func amqpSamples() (all [][]byte) {
	long := strings.Repeat("x", 20<<10)
	for _, body := range []any{
		nil, wire.Value{}, wire.Value{Value: "text"}, wire.Data{[]byte("a")}, wire.Data{[]byte("a"), []byte("b")}, wire.Data{[]byte(long), []byte("b")},
		wire.Value{Value: wire.Map{{Key: "a", Value: int32(1)}}}, wire.Value{Value: wire.Map{{Key: "a", Value: long}}}, wire.Sequence{{"a"}, {int8(1)}},
		wire.Value{Value: uint32(1)},
	} {
		all = append(all, wire.AppendMessage(nil, order(body)), wire.AppendMessage(nil, &wire.Message{Body: body, Footer: wire.Map{}}))
	}
	return all
}

func acceptWith(transformer mapping.Transformer, sections []byte) *message.Message {
	m := must(transformer.Accept(bytes.Clone(sections), 0, now, 1<<20))
	m.ID = "ID:broker:1"
	return m
}

func accept(sections []byte) *message.Message { return acceptWith(mapping.JMS, sections) }

func deliver(m *message.Message) []byte {
	sections, _ := mapping.Append(nil, &broker.Delivery{Message: m}, now)
	return sections
}

func TestAMQPKeepsItsBytes(t *testing.T) {
	for _, transformer := range []mapping.Transformer{mapping.JMS, mapping.Native, mapping.Raw} {
		for _, sections := range amqpSamples() {
			m := acceptWith(transformer, sections)
			got := edited(t, m)
			if !bytes.Equal(deliver(got), deliver(m)) || !bytes.Equal(payload.Portable(got).Body, payload.Portable(m).Body) {
				t.Errorf("transformer %d: %.900s\ngot  %.300q\nwant %.300q", transformer, lineOf(t, m), deliver(got), deliver(m))
			}
		}
	}
}

func TestEditReachesAMQPConsumersAndKeepsOtherTypes(t *testing.T) {
	long := strings.Repeat("x", 20<<10)
	for _, c := range []struct {
		before, after any
		edit          []string
	}{
		{wire.Value{Value: "old"}, wire.Value{Value: "new"}, []string{`"old"`, `"new"`}},
		{wire.Data{[]byte("o"), []byte("ld")}, wire.Data{[]byte("new")}, []string{`"old"`, `"new"`}},
		{wire.Data{[]byte(long), []byte("b")}, wire.Data{[]byte(long), []byte("b")}, nil},
		{wire.Value{Value: wire.Map{{Key: "a", Value: int32(1)}}}, wire.Value{Value: wire.Map{{Key: "a", Value: int16(2)}}}, []string{`"a":1`, `"a":{"short":2}`}},
		{wire.Value{Value: uint32(1)}, wire.Value{Value: uint32(1)}, nil},
	} {
		m := edited(t, accept(wire.AppendMessage(nil, order(c.before))), append(c.edit,
			`"colour":"red"`, `"colour":"blue","new":1`, `"gone":true,`, ``, `"type":"order"`, `"type":"bill"`, `"priority":4`, `"priority":7`)...)
		want := order(c.after)
		want.Header.Priority, want.Properties.Subject = wire.Some[uint8](7), wire.Some("bill")
		want.ApplicationProperties = wire.Map{{Key: "count", Value: uint16(3)}, {Key: "colour", Value: "blue"}, {Key: "sizes", Value: wire.Array{uint8(1)}}, {Key: "new", Value: int32(1)}}
		got := must(wire.DecodeMessage(deliver(m)))
		if got.Sections = nil; !reflect.DeepEqual(got, want) {
			t.Errorf("got  %.200v %v\nwant %.200v", got, got.Properties, want)
		}
		if colour, _ := payload.Portable(m).Property("colour"); colour != "blue" {
			t.Errorf("other protocols see the colour %v", colour)
		}
	}
}

func TestAMQPSenderCannotBeForged(t *testing.T) {
	for _, body := range []any{wire.Value{Value: "text"}, wire.Value{Value: uint32(1)}} {
		forged := order(body)
		forged.Properties.UserID = []byte("root")
		line := strings.Replace(lineOf(t, accept(wire.AppendMessage(nil, forged))), `"gone"`, `"JMSXUserID":"root","gone"`, 1)
		for _, user := range []string{"", "ann"} {
			m := broker.WithUserID(must(decode(line, user)), user)
			if got := deliver(m); bytes.Contains(got, []byte("root")) || string(must(wire.DecodeMessage(got)).Properties.UserID) != user {
				t.Errorf("user %q: got %q", user, got)
			}
		}
	}
}
