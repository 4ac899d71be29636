package api

import (
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/console/model"
)

// Me identifies the authenticated user.
type Me struct {
	User string `json:"user"`
	Role string `json:"role"`
}

// An Overview summarizes the state of the master.
type Overview struct {
	Broker      string            `json:"broker"`
	Version     string            `json:"version"`
	Uptime      float64           `json:"uptimeSeconds"`
	Queues      int               `json:"queues"`
	Topics      int               `json:"topics"`
	Messages    uint64            `json:"messages"`
	InFlight    int               `json:"inFlight"`
	Scheduled   uint64            `json:"scheduled"`
	Consumers   int               `json:"consumers"`
	Producers   int               `json:"producers"`
	Connections int               `json:"connections"`
	Enqueued    uint64            `json:"enqueued"`
	Dequeued    uint64            `json:"dequeued"`
	Expired     uint64            `json:"expired"`
	Dead        uint64            `json:"dead"`
	Memory      Limit             `json:"memory"`
	Store       Limit             `json:"store"`
	Temp        Limit             `json:"temp"`
	Bin         Limit             `json:"bin"` // the bin's usage, which does not count against Store
	Message     broker.SizeLimits `json:"messageLimits"`
	Blocked     []Blocked         `json:"blocked"`
	Warnings    []model.Warning   `json:"warnings"`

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

// The JSON forms of a message.
type (
	Message    = messagejson.Message
	NewMessage = messagejson.NewMessage
)

// Messages is one page of a queue's messages.
type Messages struct {
	Items []Message `json:"items"`
	Next  string    `json:"next,omitempty"` // the value of "after" for the next page; empty on the last page
	UpTo  string    `json:"upTo"`           // pass this in a Selection to exclude messages that arrive later

	Whole   bool     `json:"whole,omitzero"` // confirms the parameter whole
	Damaged Damaged  `json:"damaged,omitzero"`
	Gaps    []string `json:"gaps,omitempty"` // describe the parts of the history that are missing

	Counts map[string]int `json:"counts,omitempty"` // the matches by queue, instead of Items; see the parameter count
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

// A SentBatch is the response to a batch of messages. After a failure, the error concerns the next message.
type SentBatch struct {
	Sent int `json:"sent"`
}

// Sent is the response to a send request.
type Sent struct {
	ID string `json:"id"`
}

// A Selection selects the messages of a queue that match all of its fields.
type Selection struct {
	Filter
	Places []string `json:"places,omitempty"`
	UpTo   string   `json:"upTo,omitempty"` // see Messages
	Most   int      `json:"most,omitempty"` // maximum number of messages; 0 means unlimited
	All    bool     `json:"all,omitempty"`  // selects all messages; excludes Filter, Places and DeadLetterGroup
	To     string   `json:"to,omitempty"`   // the target of move and copy: queue://NAME or topic://NAME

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

	OfflineSince time.Time  `json:"offlineSince,omitzero"` // it may have been offline for longer, for example before a change of master
	Oldest       *time.Time `json:"oldest,omitempty"`      // see Destination

	Balance *console.Balance `json:"balance,omitempty"`
}

func subscriptionOf(d *master.DestinationStats) Subscription {
	return Subscription{Client: d.Durable.Client, Name: d.Durable.Name, Topic: d.Durable.Topic, Selector: d.Durable.Selector, Owner: d.User, Shared: broker.IsShared(d.Durable), Active: d.Active, Messages: d.Pending, InFlight: d.InFlight, Dequeued: d.Dequeued,
		OfflineSince: d.Offline, Balance: model.BalanceOf(d.Balance)}
}

// A Discard is an entry of the bin: the messages that one operation purged, removed or deleted.
type Discard struct {
	ID           string    `json:"id"`
	Destination  string    `json:"destination"`            // a queue, the topic of a subscription, or "scheduled messages"
	Scheduled    bool      `json:"scheduled,omitempty"`    // the entry has scheduled messages
	Client       string    `json:"client,omitempty"`       // the client id of a durable subscription
	Subscription string    `json:"subscription,omitempty"` // the name of a durable subscription
	How          string    `json:"how"`                    // purged, deleted or removed
	Role         string    `json:"role"`                   // the role that may restore or delete the entry
	User         string    `json:"user,omitempty"`
	At           time.Time `json:"at"`
	Until        time.Time `json:"until"` // when the entry expires; it is deleted earlier if its space is needed
	Messages     uint64    `json:"messages"`
	Bytes        uint64    `json:"bytes"`
}

func discardOf(b *master.Scope, d *master.Discard) Discard {
	o := Discard{ID: strconv.FormatUint(d.ID, 10), Destination: model.OriginOf(d), Scheduled: d.Jobs, How: d.How.String(), Role: model.RoleFor(b, d).String(),
		User: d.User, At: d.At, Until: d.Until, Messages: d.Messages, Bytes: d.Bytes}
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
