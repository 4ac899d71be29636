package messagejson

import (
	"time"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/amqp/mapping"
)

// A Message is the JSON form of a message. Of leaves out the fields that describe a place in a queue.
type Message struct {
	Place         string       `json:"place,omitzero"` // position in the queue; identifies the message in a selection
	Queue         string       `json:"queue,omitzero"` // set by a search
	ID            string       `json:"id"`
	Destination   string       `json:"destination"`
	Original      string       `json:"original,omitzero"` // the original destination
	ReplyTo       string       `json:"replyTo,omitzero"`
	CorrelationID string       `json:"correlationId,omitzero"`
	Type          string       `json:"type,omitzero"`
	Group         string       `json:"group,omitzero"`
	GroupSequence int32        `json:"groupSequence,omitzero"`
	User          string       `json:"user,omitzero"`
	Sent          *time.Time   `json:"sent,omitzero"`
	Expires       *time.Time   `json:"expires,omitzero"`
	Priority      int          `json:"priority"`
	Persistent    bool         `json:"persistent"`
	Redelivered   bool         `json:"redelivered"`
	Failures      int          `json:"failures"`          // failed deliveries
	Consumer      string       `json:"consumer,omitzero"` // the consumer that holds the message, or has acknowledged it
	RetryAt       *time.Time   `json:"retryAt,omitzero"`  // the time of the next redelivery, if it is delayed
	Consumed      *time.Time   `json:"consumed,omitzero"` // set by the history, like Sender
	Sender        string       `json:"sender,omitzero"`
	Job           *console.Job `json:"job,omitzero"` // the schedule of a scheduled message
	Properties    Values       `json:"properties"`
	Size          int          `json:"size"` // bytes of the stored body
	Body          Body         `json:"body"`
	Exact         Exact        `json:"exact,omitzero"`

	memory int
}

// Exact has the parts of a message that the readable fields cannot show.
type Exact struct {
	Sent       *int64            `json:"sent,omitzero,string"`    // milliseconds since 1970, if absent or beyond the year 9999
	Expires    *int64            `json:"expires,omitzero,string"` // likewise
	Texts      map[string][]byte `json:"texts,omitzero"`          // by field name: header fields that are empty or not UTF-8
	Properties []byte            `json:"properties,omitzero"`     // see message.Wire.Verbatim
	Content    []byte            `json:"content,omitzero"`        // an OpenWire body that its readable form would change
	AMQP       *Sections         `json:"amqp,omitzero"`
}

// Sections is the JSON form of a mapping.Original.
type Sections struct {
	Encoded     []byte `json:"sections,omitempty"`
	WithoutBody bool   `json:"withoutBody,omitzero"`
}

// Of returns the whole form of a stored message. The result shares memory with m.
func Of(m *message.Message) Message {
	plain, whole := uncompressed(m)
	o := headerOf(m, plain)
	o.memory = model.Memory(plain)
	if !whole {
		o.Body = Body{Kind: kinds[m.Format], Deflated: m.Body, Blob: blobOf(m)}
		return o
	}
	o.Body = readable(plain)
	o.Body.Compressed = m.Wire != nil && m.Wire.Compressed
	o.Exact.Content = exactContent(plain, &o.Body)
	if original, ok := mapping.OriginalOf(m, plain); ok {
		o.Exact.AMQP = (*Sections)(&original)
		o.memory += exactCopies * len(original.Encoded)
	}
	if o.memory += exactCopies * len(o.Exact.Content); o.Body.Base64 != nil {
		o.memory += len(o.Body.Text)
	}
	return o
}

// exactCopies is the memory of a part of Exact, relative to its size. It allows for Base64 in a growing buffer.
const exactCopies = 4

// Preview is like Of, but cuts a body of text or bytes after limit bytes. Decode refuses such a message.
func Preview(m *message.Message, limit int) Message {
	shown := payload.Preview(m, limit)
	if len(shown.Body) <= limit {
		return Of(m)
	}
	read := model.Read(shown)
	if read.Map != nil || read.List != nil {
		return Of(m)
	}
	o := headerOf(m, shown)
	o.Body, o.memory = cutBody(read, limit), model.Memory(shown)-len(shown.Body)+limit
	return o
}

// Memory estimates the bytes that the form needs until it is written.
func (o *Message) Memory() int { return o.memory }

// headerOf returns the form of m without its body. converted is m with the properties of its JMS form.
func headerOf(m, converted *message.Message) Message {
	o := Message{
		ID: m.JMSMessageID(), Destination: m.Destination.String(), Original: m.Original.String(), ReplyTo: m.ReplyTo.String(),
		CorrelationID: m.CorrelationID, Type: m.Type, Group: m.GroupID, GroupSequence: m.GroupSeq, User: m.UserID,
		Sent: Time(m.Timestamp), Expires: Time(m.Expiration), Priority: int(m.Priority), Persistent: m.Persistent,
		Properties: converted.Properties, Size: len(m.Body),
	}
	if o.Sent == nil || o.Sent.UnixMilli() != m.Timestamp {
		o.Exact.Sent = new(m.Timestamp)
	}
	if m.Expiration < 0 || m.Expiration > lastTime {
		o.Exact.Expires = new(m.Expiration)
	}
	for _, f := range o.texts() {
		blank := *f.text == "" && m.Blank&f.blank != 0
		if blank || !utf8.ValidString(*f.text) {
			if o.Exact.Texts == nil {
				o.Exact.Texts = map[string][]byte{}
			}
			o.Exact.Texts[f.name], *f.text = []byte(*f.text), validText([]byte(*f.text))
		}
	}
	if m.Wire != nil && m.Wire.Verbatim != "" {
		o.Exact.Properties = []byte(m.Wire.Verbatim)
	}
	return o
}

// A textField is a header field that a sender may fill with any bytes.
type textField struct {
	name  string
	text  *string
	blank message.Blank // the bit that marks an empty text, or 0
}

func (o *Message) texts() [6]textField {
	return [...]textField{
		{"id", &o.ID, 0}, {"original", &o.Original, 0}, {"replyTo", &o.ReplyTo, 0},
		{"correlationId", &o.CorrelationID, message.BlankCorrelationID}, {"type", &o.Type, message.BlankType}, {"group", &o.Group, message.BlankGroupID},
	}
}

// lastTime is the last day that RFC 3339 can express in every time zone. Clients may set later times.
var lastTime = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC).UnixMilli()

// Time returns a time in milliseconds since 1970 as JSON can show it, or nil if it is not positive.
func Time(millis int64) *time.Time {
	if millis <= 0 {
		return nil
	}
	return new(time.UnixMilli(min(millis, lastTime)))
}
