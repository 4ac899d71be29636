package api

import (
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// Me identifies the authenticated user.
type Me struct {
	User string `json:"user"`
	Role string `json:"role"`
}

// An Overview summarizes the state of the master.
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
	Bin         Limit           `json:"bin"` // the bin's usage, which does not count against Store
	Blocked     []Blocked       `json:"blocked"`
	Warnings    []model.Warning `json:"warnings"`

	Totals console.ReasonCounts `json:"totals"` // counts for all destinations, including deleted ones, since the node became master
}

// A Limit is the usage and the limit of a resource, in bytes.
type Limit struct {
	Used  int64 `json:"used"`
	Limit int64 `json:"limit"`
}

// Blocked describes a producer that is blocked by flow control.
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
	Messages    uint64     `json:"messages"` // pending messages, including those in flight
	InFlight    int        `json:"inFlight"` // delivered and not yet acknowledged
	Bytes       uint64     `json:"bytes"`    // in the store
	Memory      int64      `json:"memory"`
	Consumers   int        `json:"consumers"`
	Producers   int        `json:"producers"`
	Enqueued    uint64     `json:"enqueued"` // since this node became master
	Dispatched  uint64     `json:"dispatched"`
	Dequeued    uint64     `json:"dequeued"`
	Expired     uint64     `json:"expired"`
	Dead        uint64     `json:"dead"`        // messages moved to a dead letter queue
	AverageSize float64    `json:"averageSize"` // bytes
	AverageWait float64    `json:"averageWaitMillis"`
	Paused      bool       `json:"paused"`
	DeadLetters bool       `json:"deadLetters"`      // the destination is a dead letter queue
	Oldest      *time.Time `json:"oldest,omitempty"` // send time of the first message; set for a single destination, and in lists with oldest=true

	Balance *console.Balance `json:"balance,omitempty"`
}

func destinationOf(d *master.DestinationStats) Destination {
	return Destination{
		Name: d.Destination.Name, Messages: d.Pending, InFlight: d.InFlight, Bytes: d.Bytes, Memory: d.Memory, Consumers: d.Consumers, Producers: d.Producers,
		Enqueued: d.Enqueued, Dispatched: d.Dispatched, Dequeued: d.Dequeued, Expired: d.Expired, Dead: d.Dead,
		AverageSize: d.Sizes.Mean(), AverageWait: d.Waits.Mean(), Paused: d.Paused, DeadLetters: d.DeadLetters,
		Balance: model.BalanceOf(d.Balance),
	}
}

// A Message is a message in a queue.
type Message struct {
	Place         string         `json:"place"`           // position in the queue; identifies the message in a Selection
	Queue         string         `json:"queue,omitempty"` // set by a search
	ID            string         `json:"id"`
	Destination   string         `json:"destination"`
	Original      string         `json:"original,omitempty"` // the original destination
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
	Consumer      string         `json:"consumer,omitempty"` // the consumer that holds the message
	RetryAt       *time.Time     `json:"retryAt,omitempty"`  // the time of the next redelivery, if it is delayed
	Properties    map[string]any `json:"properties"`
	Size          int            `json:"size"` // body size in bytes
	Body          Body           `json:"body"`
}

// A Body is a message body. Text is in the field Text, and binary data is in Base64. A text that is not UTF-8
// has both. In a list of messages, long bodies are truncated.
type Body struct {
	Kind   string         `json:"kind"` // text, bytes, map, stream, object or none
	Text   string         `json:"text,omitempty"`
	Map    map[string]any `json:"map,omitempty"`
	List   []any          `json:"list,omitempty"`
	Base64 string         `json:"base64,omitempty"`
	Cut    bool           `json:"cut,omitempty"` // the body is truncated
}

// previewBytes is the number of bytes of each body that a list of messages includes.
const previewBytes = 1000

func messageOf(m *model.Session, s *master.Seen, body Body) Message {
	o := Message{
		Place: string(s.Place), ID: s.Message.JMSMessageID(), Destination: s.Message.Destination.String(), Original: s.Message.Original.String(), ReplyTo: s.Message.ReplyTo.String(),
		CorrelationID: s.Message.CorrelationID, Type: s.Message.Type, Group: s.Message.GroupID, User: s.Message.UserID, Sent: timeFromMillis(s.Message.Timestamp), Expires: timeFromMillis(s.Message.Expiration),
		Priority: int(s.Message.Priority), Persistent: s.Message.Persistent, Redelivered: s.Redelivered, Failures: s.Count,
		Properties: properties(payload.Properties(s.Message)), Size: len(s.Message.Body), Body: body,
	}
	if s.Consumer != nil {
		o.Consumer = m.Client(s.Consumer.Conn().ID())
	}
	if !s.Due.IsZero() {
		o.RetryAt = &s.Due
	}
	return o
}

// maxJSONTime is the last day that encoding/json can encode in every time zone. Clients may set
// later timestamps.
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

// jsonValue converts a property value to a type that JSON can represent.
func jsonValue(v any) any {
	switch v := v.(type) {
	case nil, bool, string, int8, int16, int32, int64, []byte:
		return v
	case float32:
		return jsonValue(float64(v))
	case float64:
		if !math.IsNaN(v) && !math.IsInf(v, 0) { // JSON has no NaN or infinity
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

// needsBase64 reports whether the text of a body is missing, or has replaced some bytes.
func needsBase64(r model.Body) bool { return len(r.Raw) > 0 && (r.Text == "" || !utf8.Valid(r.Raw)) }

func bodyOf(r model.Body, maxBytes int) Body {
	b := Body{Kind: r.Kind, Text: r.Text}
	switch {
	case r.Map != nil:
		b.Map = properties(r.Map)
	case r.List != nil:
		b.List = jsonValue(r.List).([]any)
	case needsBase64(r):
		raw := r.Raw[:min(len(r.Raw), maxBytes)]
		b.Base64, b.Cut = base64.StdEncoding.EncodeToString(raw), len(raw) < len(r.Raw)
	}
	if len(r.Text) > maxBytes {
		b.Text, b.Cut = strings.Clone(truncate(r.Text, maxBytes)), true // the clone lets the full text be garbage collected
	}
	return b
}

// truncate shortens text to at most maxBytes without splitting a UTF-8 sequence. The text must be
// longer than maxBytes.
func truncate(text string, maxBytes int) string {
	for maxBytes > 0 && text[maxBytes]&0xC0 == 0x80 {
		maxBytes--
	}
	return text[:maxBytes]
}

// Messages is one page of a queue's messages.
type Messages struct {
	Items []Message `json:"items"`
	Next  string    `json:"next,omitempty"` // the value of "after" for the next page; empty on the last page
	UpTo  string    `json:"upTo"`           // pass this in a Selection to exclude messages that arrive later

	Damaged Damaged `json:"damaged,omitzero"`
}

// Damaged lists the pending messages that a page omits, because no node has a good copy of them.
type Damaged struct {
	IDs       []string `json:"ids,omitempty"`       // the next page may repeat some of them
	WithoutID int      `json:"withoutId,omitempty"` // the number of further messages, whose ID is lost too
}

// A Count is the number of messages that match a query.
type Count struct {
	Messages int    `json:"messages"`
	Next     string `json:"next,omitempty"` // if the count is incomplete, the value of "after" to continue with
	UpTo     string `json:"upTo"`
}

// A NewMessage is a message to send.
type NewMessage struct {
	Text          string         `json:"text,omitempty"`
	Base64        string         `json:"base64,omitempty"` // a binary body, instead of Text
	CorrelationID string         `json:"correlationId,omitempty"`
	ReplyTo       string         `json:"replyTo,omitempty"`
	Type          string         `json:"type,omitempty"`
	Group         string         `json:"group,omitempty"`
	Priority      *int           `json:"priority,omitempty"`   // the default is 4
	Persistent    *bool          `json:"persistent,omitempty"` // the default is true
	TimeToLive    int64          `json:"timeToLiveMillis,omitempty"`
	Properties    map[string]any `json:"properties,omitempty"`
}

// Sent is the response to a send request.
type Sent struct {
	ID string `json:"id"`
}

// A Selection selects the messages of a queue that match all of its fields.
type Selection struct {
	Places   []string `json:"places,omitempty"`
	ID       string   `json:"id,omitempty"`
	Selector string   `json:"selector,omitempty"`
	UpTo     string   `json:"upTo,omitempty"` // see Messages
	Most     int      `json:"most,omitempty"` // maximum number of messages; 0 means unlimited
	All      bool     `json:"all,omitempty"`  // selects all messages; excludes Places, ID, Selector and DeadLetterGroup
	To       string   `json:"to,omitempty"`   // the target of move and copy: queue://NAME or topic://NAME

	DeadLetterGroup string `json:"deadLetterGroup,omitempty"` // see DeadLetterGroup.ID
}

// A Change is the result of an operation on messages.
type Change struct {
	Done int `json:"done"`
	Busy int `json:"busy"` // selected messages that were skipped because consumers, transactions or other moves hold them
	Left int `json:"left"` // selected messages that were skipped for another reason, for example because the target would not have stored them
}

// A Connection is a client connection.
type Connection struct {
	ID           string    `json:"id"`
	Client       string    `json:"client,omitempty"` // the client id
	User         string    `json:"user,omitempty"`
	Address      string    `json:"address"`
	Node         string    `json:"node,omitempty"` // the member that holds the connection, if that member runs with clients="all"
	Protocol     string    `json:"protocol"`
	Since        time.Time `json:"since"`
	Consumers    int       `json:"consumers"`
	Producers    int       `json:"producers"`
	Transactions int       `json:"transactions"`
	Sent         uint64    `json:"sent"`
	Received     uint64    `json:"received"`
	Unread       bool      `json:"unread"` // the client is not reading from the connection
}

func connectionOf(c *master.ConnStats) Connection {
	return Connection{ID: c.ID, Client: c.ClientID, User: c.User, Address: c.Remote, Node: c.Node, Protocol: c.Protocol, Since: c.Since, Consumers: c.Consumers, Producers: c.Producers,
		Transactions: c.Transactions, Sent: c.Enqueued, Received: c.Dispatched, Unread: c.Unread}
}

// A Consumer is a connected consumer of a queue or topic.
type Consumer struct {
	ID          string     `json:"id"`
	Connection  string     `json:"connection"`
	Destination string     `json:"destination"`
	Selector    string     `json:"selector,omitempty"`
	Prefetch    int        `json:"prefetch"`
	InFlight    int        `json:"inFlight"`
	Waiting     uint64     `json:"waiting"` // messages pending for this consumer only
	Dispatched  uint64     `json:"dispatched"`
	Dequeued    uint64     `json:"dequeued"`
	Exclusive   bool       `json:"exclusive"`
	Oldest      *time.Time `json:"oldest,omitempty"` // time of the oldest unacknowledged delivery
	LastAck     time.Time  `json:"lastAck,omitzero"` // time of the last acknowledgement
	Client      string     `json:"client,omitempty"` // the client id or address; only in the list of one destination
}

func consumerOf(c *master.ConsumerStats) Consumer {
	o := Consumer{ID: c.ID, Connection: c.Conn, Destination: c.Spec.Destination.String(), Selector: c.Spec.Selector, Prefetch: c.Prefetch, InFlight: c.Outstanding,
		Waiting: c.Waiting, Dispatched: c.Dispatched, Dequeued: c.Dequeued, Exclusive: c.Spec.Exclusive, LastAck: c.LastAck}
	if !c.Oldest.IsZero() {
		o.Oldest = &c.Oldest
	}
	return o
}

// A Subscription is a durable subscription.
type Subscription struct {
	Client   string `json:"client"`
	Name     string `json:"name"`
	Topic    string `json:"topic"`
	Selector string `json:"selector,omitempty"`
	Owner    string `json:"owner,omitempty"`  // the user to whom it belongs
	Shared   bool   `json:"shared,omitempty"` // several consumers may share its messages
	Active   bool   `json:"active"`
	Messages uint64 `json:"messages"`
	InFlight int    `json:"inFlight"`
	Dequeued uint64 `json:"dequeued"`

	Balance *console.Balance `json:"balance,omitempty"`
}

func subscriptionOf(d *master.DestinationStats) Subscription {
	return Subscription{Client: d.Durable.Client, Name: d.Durable.Name, Topic: d.Durable.Topic, Selector: d.Durable.Selector, Owner: d.User, Shared: broker.IsShared(d.Durable), Active: d.Active, Messages: d.Pending, InFlight: d.InFlight, Dequeued: d.Dequeued,
		Balance: model.BalanceOf(d.Balance)}
}

// A Discard is an entry of the bin: the messages that one operation purged, removed or deleted.
type Discard struct {
	ID           string    `json:"id"`
	Destination  string    `json:"destination"`            // a queue, or the topic of a subscription
	Client       string    `json:"client,omitempty"`       // the client id of a durable subscription
	Subscription string    `json:"subscription,omitempty"` // the name of a durable subscription
	How          string    `json:"how"`                    // purged, deleted or removed
	User         string    `json:"user,omitempty"`
	At           time.Time `json:"at"`
	Until        time.Time `json:"until"` // when the entry expires; it is deleted earlier if its space is needed
	Messages     uint64    `json:"messages"`
	Bytes        uint64    `json:"bytes"`
}

func discardOf(d *master.Discard) Discard {
	o := Discard{ID: strconv.FormatUint(d.ID, 10), Destination: d.Destination.String(), How: d.How.String(), User: d.User, At: d.At, Until: d.Until, Messages: d.Messages, Bytes: d.Bytes}
	if d.Durable != nil {
		o.Client, o.Subscription = d.Durable.Client, d.Durable.Name
	}
	return o
}

// A NewSubscription is a durable subscription to create.
type NewSubscription struct {
	Client   string `json:"client"`
	Name     string `json:"name"`
	Topic    string `json:"topic"`
	Selector string `json:"selector,omitempty"`
}

// A Name is the name of a queue or topic to create.
type Name struct {
	Name string `json:"name"`
}

// A Time is the new due time of a scheduled message.
type Time struct {
	At time.Time `json:"at"`
}

// A Target names the node to transfer leadership to. An empty name selects the best slave.
type Target struct {
	To string `json:"to"`
}

// Groups is the number of message groups that were released from their consumers.
type Groups struct {
	Dropped int `json:"dropped"`
}
