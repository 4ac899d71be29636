package api

import (
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/internal/payload"
	"github.com/quorate/quorate/message"
)

// Me is who has logged in.
type Me struct {
	User string `json:"user"`
	Role string `json:"role"`
}

// An Overview is the master at a glance.
type Overview struct {
	Broker      string          `json:"broker"`
	Version     string          `json:"version"`
	Uptime      float64         `json:"uptimeSeconds"`
	Queues      int             `json:"queues"`
	Topics      int             `json:"topics"`
	Messages    uint64          `json:"messages"`
	InFlight    int             `json:"inFlight"`
	Scheduled   uint64          `json:"scheduled"`
	Consumers   int             `json:"consumers"`
	Producers   int             `json:"producers"`
	Connections int             `json:"connections"`
	Enqueued    uint64          `json:"enqueued"`
	Dequeued    uint64          `json:"dequeued"`
	Expired     uint64          `json:"expired"`
	Dead        uint64          `json:"dead"`
	Memory      Limit           `json:"memory"`
	Store       Limit           `json:"store"`
	Temp        Limit           `json:"temp"`
	Bin         Limit           `json:"bin"` // what was purged, removed or deleted, beside store
	Blocked     []Blocked       `json:"blocked"`
	Warnings    []model.Warning `json:"warnings"`

	Totals console.ReasonCounts `json:"totals"` // of all destinations since the node became master, including deleted ones
}

// A Limit is what is used of one, in bytes.
type Limit struct {
	Used  int64 `json:"used"`
	Limit int64 `json:"limit"`
}

// Blocked is a sender that waits for room.
type Blocked struct {
	Connection  string    `json:"connection"`
	Client      string    `json:"client"`
	Destination string    `json:"destination"`
	Since       time.Time `json:"since"`
	Reason      string    `json:"reason"`
}

// A Destination is a queue or a topic.
type Destination struct {
	Name        string     `json:"name"`
	Messages    uint64     `json:"messages"` // not acknowledged
	InFlight    int        `json:"inFlight"` // with consumers
	Bytes       uint64     `json:"bytes"`    // in the store
	Memory      int64      `json:"memory"`
	Consumers   int        `json:"consumers"`
	Producers   int        `json:"producers"`
	Enqueued    uint64     `json:"enqueued"` // since this master began
	Dispatched  uint64     `json:"dispatched"`
	Dequeued    uint64     `json:"dequeued"`
	Expired     uint64     `json:"expired"`
	Dead        uint64     `json:"dead"`        // that went to a dead letter queue
	AverageSize float64    `json:"averageSize"` // bytes
	AverageWait float64    `json:"averageWaitMillis"`
	Paused      bool       `json:"paused"`
	DeadLetters bool       `json:"deadLetters"`      // it is a dead letter queue
	Oldest      *time.Time `json:"oldest,omitempty"` // sending of the first message; only where one destination is asked for, or with oldest=true

	Balance *console.Balance `json:"balance,omitempty"` // nil if the master runs a release without balances
}

func destinationOf(d *broker.DestinationStats) Destination {
	return Destination{
		Name: d.Destination.Name, Messages: d.Pending, InFlight: d.InFlight, Bytes: d.Bytes, Memory: d.Memory, Consumers: d.Consumers, Producers: d.Producers,
		Enqueued: d.Enqueued, Dispatched: d.Dispatched, Dequeued: d.Dequeued, Expired: d.Expired, Dead: d.Dead,
		AverageSize: d.Sizes.Mean(), AverageWait: d.Waits.Mean(), Paused: d.Paused, DeadLetters: d.DeadLetters,
		Balance: model.BalanceOf(d.Balance),
	}
}

// A Message is one that stands in a queue.
type Message struct {
	Place         string         `json:"place"` // in its queue, for the operations on messages
	ID            string         `json:"id"`
	Destination   string         `json:"destination"`
	Original      string         `json:"original,omitempty"` // where it was sent first
	ReplyTo       string         `json:"replyTo,omitempty"`
	CorrelationID string         `json:"correlationId,omitempty"`
	Type          string         `json:"type,omitempty"`
	Group         string         `json:"group,omitempty"`
	User          string         `json:"user,omitempty"`
	Sent          *time.Time     `json:"sent,omitempty"`
	Expires       *time.Time     `json:"expires,omitempty"`
	Priority      int            `json:"priority"`
	Persistent    bool           `json:"persistent"`
	Redelivered   bool           `json:"redelivered"`
	Failures      int            `json:"failures"`           // failed deliveries
	Consumer      string         `json:"consumer,omitempty"` // that has it
	RetryAt       *time.Time     `json:"retryAt,omitempty"`  // it waits for its redelivery
	Properties    map[string]any `json:"properties"`
	Size          int            `json:"size"` // of the body, in bytes
	Body          Body           `json:"body"`
}

// A Body is what a message says: in Text if that is text, else in Base64. Of a list only the beginning is shown.
type Body struct {
	Kind   string         `json:"kind"` // text, bytes, map, stream, object or none
	Text   string         `json:"text,omitempty"`
	Map    map[string]any `json:"map,omitempty"`
	List   []any          `json:"list,omitempty"`
	Base64 string         `json:"base64,omitempty"`
	Cut    bool           `json:"cut,omitempty"` // there is more of it
}

// previewed is how much of a body a list of messages has, in bytes.
const previewBytes = 1000

func messageOf(m *model.Session, s *broker.Seen, maxBytes int) Message {
	o := Message{
		Place: string(s.Place), ID: s.Message.JMSMessageID(), Destination: s.Message.Destination.String(), Original: s.Message.Original.String(), ReplyTo: s.Message.ReplyTo.String(),
		CorrelationID: s.Message.CorrelationID, Type: s.Message.Type, Group: s.Message.GroupID, User: s.Message.UserID, Sent: timeFromMillis(s.Message.Timestamp), Expires: timeFromMillis(s.Message.Expiration),
		Priority: int(s.Message.Priority), Persistent: s.Message.Persistent, Redelivered: s.Redelivered, Failures: s.Count,
		Properties: properties(s.Message.Properties), Size: len(s.Message.Body), Body: bodyOf(s.Message, maxBytes),
	}
	if s.Consumer != nil {
		o.Consumer = m.Client(s.Consumer.Conn().ID())
	}
	if !s.Due.IsZero() {
		o.RetryAt = &s.Due
	}
	return o
}

// farthest is the last day that JSON can say, in any time zone. Clients may write later ones.
var maxJSONTime = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC).UnixMilli()

func timeFromMillis(millis int64) *time.Time {
	if millis <= 0 {
		return nil
	}
	t := time.UnixMilli(min(millis, maxJSONTime))
	return &t
}

func properties(all []message.Property) map[string]any {
	o := make(map[string]any, len(all))
	for _, p := range all {
		o[p.Name] = jsonValue(p.Value)
	}
	return o
}

// value gives what JSON can say of a property.
func jsonValue(v any) any {
	switch v := v.(type) {
	case nil, bool, string, int8, int16, int32, int64, []byte:
		return v
	case float32:
		return jsonValue(float64(v))
	case float64:
		if !math.IsNaN(v) && !math.IsInf(v, 0) { // which JSON cannot say
			return v
		}
	case message.Char:
		return string(rune(v))
	case []message.Property:
		return properties(v)
	case []any:
		all := make([]any, len(v))
		for i := range v {
			all[i] = jsonValue(v[i])
		}
		return all
	}
	return fmt.Sprint(v)
}

func bodyOf(m *message.Message, maxBytes int) Body {
	r := model.Read(payload.Preview(m, maxBytes))
	b := Body{Kind: r.Kind, Text: r.Text}
	switch {
	case r.Map != nil:
		b.Map = properties(r.Map)
	case r.List != nil:
		b.List = jsonValue(r.List).([]any)
	case r.Text == "" && len(r.Raw) > 0:
		raw := r.Raw[:min(len(r.Raw), maxBytes)]
		b.Base64, b.Cut = base64.StdEncoding.EncodeToString(raw), len(raw) < len(r.Raw)
	case len(r.Text) > maxBytes:
		b.Text, b.Cut = strings.Clone(truncate(r.Text, maxBytes)), true // do not keep the rest in memory
	}
	return b
}

// cut shortens text at the end of a character.
func truncate(text string, maxBytes int) string {
	for maxBytes > 0 && text[maxBytes]&0xC0 == 0x80 {
		maxBytes--
	}
	return text[:maxBytes]
}

// Messages are a part of a queue.
type Messages struct {
	Items []Message `json:"items"`
	Next  string    `json:"next,omitempty"` // the value of "after" for what follows; empty: that was all
	UpTo  string    `json:"upTo"`           // for an operation that is to mean what was there by now, and nothing that came later
}

// A Count says how many messages an operation would mean.
type Count struct {
	Messages int    `json:"messages"`
	Next     string `json:"next,omitempty"` // it is not over: the value of "after" for the rest
	UpTo     string `json:"upTo"`
}

// A NewMessage is one to be sent.
type NewMessage struct {
	Text          string         `json:"text,omitempty"`
	Base64        string         `json:"base64,omitempty"` // instead of text
	CorrelationID string         `json:"correlationId,omitempty"`
	ReplyTo       string         `json:"replyTo,omitempty"`
	Type          string         `json:"type,omitempty"`
	Group         string         `json:"group,omitempty"`
	Priority      *int           `json:"priority,omitempty"`   // 4
	Persistent    *bool          `json:"persistent,omitempty"` // true
	TimeToLive    int64          `json:"timeToLiveMillis,omitempty"`
	Properties    map[string]any `json:"properties,omitempty"`
}

// Sent says which message was sent.
type Sent struct {
	ID string `json:"id"`
}

// A Selection says which messages of a queue are meant: those that all fields hold for.
type Selection struct {
	Places   []string `json:"places,omitempty"`
	ID       string   `json:"id,omitempty"`
	Selector string   `json:"selector,omitempty"`
	UpTo     string   `json:"upTo,omitempty"` // see Messages
	Most     int      `json:"most,omitempty"` // messages at most; 0: no bound
	All      bool     `json:"all,omitempty"`  // says that no other field is meant to be there
	To       string   `json:"to,omitempty"`   // where they go, of move and copy: queue://NAME or topic://NAME
}

// A Change says what was done.
type Change struct {
	Done int `json:"done"`
	Busy int `json:"busy"` // that are meant and stay, because consumers have them
	Left int `json:"left"` // that stay because nothing would keep them where they were to go
}

// A Connection is a client.
type Connection struct {
	ID           string    `json:"id"`
	Client       string    `json:"client,omitempty"` // its client id
	User         string    `json:"user,omitempty"`
	Address      string    `json:"address"`
	Protocol     string    `json:"protocol"`
	Since        time.Time `json:"since"`
	Consumers    int       `json:"consumers"`
	Producers    int       `json:"producers"`
	Transactions int       `json:"transactions"`
	Sent         uint64    `json:"sent"`
	Received     uint64    `json:"received"`
	Unread       bool      `json:"unread"` // it does not read what it gets
}

func connectionOf(c *broker.ConnStats) Connection {
	return Connection{ID: c.ID, Client: c.ClientID, User: c.User, Address: c.Remote, Protocol: c.Protocol, Since: c.Since, Consumers: c.Consumers, Producers: c.Producers,
		Transactions: c.Transactions, Sent: c.Enqueued, Received: c.Dispatched, Unread: c.Unread}
}

// A Consumer is a subscription that is there.
type Consumer struct {
	ID          string     `json:"id"`
	Connection  string     `json:"connection"`
	Destination string     `json:"destination"`
	Selector    string     `json:"selector,omitempty"`
	Prefetch    int        `json:"prefetch"`
	InFlight    int        `json:"inFlight"`
	Waiting     uint64     `json:"waiting"` // for it alone
	Dispatched  uint64     `json:"dispatched"`
	Dequeued    uint64     `json:"dequeued"`
	Exclusive   bool       `json:"exclusive"`
	Oldest      *time.Time `json:"oldest,omitempty"` // delivery that is not acknowledged
}

func consumerOf(c *broker.ConsumerStats) Consumer {
	o := Consumer{ID: c.ID, Connection: c.Conn, Destination: c.Spec.Destination.String(), Selector: c.Spec.Selector, Prefetch: c.Prefetch, InFlight: c.Outstanding,
		Waiting: c.Waiting, Dispatched: c.Dispatched, Dequeued: c.Dequeued, Exclusive: c.Spec.Exclusive}
	if !c.Oldest.IsZero() {
		o.Oldest = &c.Oldest
	}
	return o
}

// A Subscription is a durable one.
type Subscription struct {
	Client   string `json:"client"`
	Name     string `json:"name"`
	Topic    string `json:"topic"`
	Selector string `json:"selector,omitempty"`
	Shared   bool   `json:"shared,omitempty"` // several consumers may share its messages
	Active   bool   `json:"active"`
	Messages uint64 `json:"messages"`
	InFlight int    `json:"inFlight"`
	Dequeued uint64 `json:"dequeued"`

	Balance *console.Balance `json:"balance,omitempty"` // nil if the master runs a release without balances
}

func subscriptionOf(d *broker.DestinationStats) Subscription {
	return Subscription{Client: d.Durable.Client, Name: d.Durable.Name, Topic: d.Durable.Topic, Selector: d.Durable.Selector, Shared: broker.IsShared(d.Durable), Active: d.Active, Messages: d.Pending, InFlight: d.InFlight, Dequeued: d.Dequeued,
		Balance: model.BalanceOf(d.Balance)}
}

// A Discard is what went into the bin with one operation.
type Discard struct {
	ID           string    `json:"id"`
	Destination  string    `json:"destination"`            // a queue, or the topic of a subscription
	Client       string    `json:"client,omitempty"`       // of a durable subscription
	Subscription string    `json:"subscription,omitempty"` // its name
	How          string    `json:"how"`                    // purged, deleted or removed
	User         string    `json:"user,omitempty"`
	At           time.Time `json:"at"`
	Until        time.Time `json:"until"` // it can be brought back, if its room is not wanted before
	Messages     uint64    `json:"messages"`
	Bytes        uint64    `json:"bytes"`
}

func discardOf(d *broker.Discard) Discard {
	o := Discard{ID: strconv.FormatUint(d.ID, 10), Destination: d.Destination.String(), How: d.How.String(), User: d.User, At: d.At, Until: d.Until, Messages: d.Messages, Bytes: d.Bytes}
	if d.Durable != nil {
		o.Client, o.Subscription = d.Durable.Client, d.Durable.Name
	}
	return o
}

// A NewSubscription is a durable one that is to be made.
type NewSubscription struct {
	Client   string `json:"client"`
	Name     string `json:"name"`
	Topic    string `json:"topic"`
	Selector string `json:"selector,omitempty"`
}

// A Name is that of something to be created.
type Name struct {
	Name string `json:"name"`
}

// A Time is when something is to happen.
type Time struct {
	At time.Time `json:"at"`
}

// A Target is a node: empty, the best slave.
type Target struct {
	To string `json:"to"`
}

// Groups says how many message groups were taken from their consumers.
type Groups struct {
	Dropped int `json:"dropped"`
}
