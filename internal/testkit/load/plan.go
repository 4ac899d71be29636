package load

import (
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// A Plan describes the producers and consumers of one kind of traffic.
type Plan struct {
	Addrs     []string // STOMP addresses of all nodes; one of them is the master
	OpenWire  OpenWire // OpenWire addresses and share of the connections
	AMQP      OpenWire // AMQP addresses and share of the connections
	MQTT      []string // MQTT addresses of all nodes
	QoS       byte     // if 1 or 2, all clients use MQTT with this QoS, Queues are topics, and each consumer subscribes to all of them
	Queues    []string // destinations; producer i and consumer i use Queues[i%len(Queues)]
	Producers int
	Consumers int
	Window    int // maximum requests in flight per producer
	Size      int // body size in bytes; a body is never shorter than its key
	Name      string
	Volatile  bool // non-persistent
	Prefetch  int

	AllClients   bool // see Traffic.AllClients
	NoHeartBeats bool // never give up a silent connection; for tests in which no node hangs

	Rate  float64            // total messages per second; 0 means limited only by Window
	Burst bool               // send the messages of Rate in ten bursts per second, which fill the window and share flushes
	Rules checker.Rules      // rules for the history that Start creates
	Watch []*checker.History // additional histories that record the sends, such as those of other subscribers

	After []*Run // producers wait until these runs have subscribed

	Tx     int  // messages per transaction; 0 disables transactions
	Spread bool // distribute the messages of a transaction over all Queues
	Undo   int  // roll back or abandon every Undo-th transaction; 0 commits all

	Life   func(k checker.Key) time.Duration // time to live; may be nil
	Delay  func(k checker.Key) time.Duration // AMQ_SCHEDULED_DELAY; may be nil
	Copies int                               // AMQ_SCHEDULED_REPEAT: total deliveries of each message; 0 means once
	Client string                            // if set, producers use Quorate's Go client with this URL
	Repeat bool                              // resend unconfirmed messages with duplicate detection; also send every tenth message twice

	Connect   []string                     // additional headers for a consumer's CONNECT
	From      []string                     // destinations to consume from; defaults to Queues
	Headers   func(k checker.Key) []string // additional headers for SEND; may be nil
	Subscribe func(consumer int) []string  // additional headers for SUBSCRIBE; may be nil
	Ack       string                       // ack mode: "client-individual" (the default), "client" or "auto"
	Manner    func(k checker.Key) Manner   // how to handle the first delivery of a message; nil means Accept
	Forward   string                       // if set, consumers forward each message to this destination in the transaction that acknowledges it
	Hasty     int                          // a consumer drops its connection after this many messages; 0 means never
	Home      time.Duration                // how long a consumer stays connected; 0 means indefinitely
	Away      time.Duration                // how long a consumer stays disconnected after Home
	Leaver    *unsubscriber                // if set, the durable subscriber unsubscribes when it disconnects
	Idle      bool                         // consumers connect only while Run.Rest is in effect
}

// A Manner is the way in which a consumer handles a message.
type Manner int

const (
	Accept Manner = iota // acknowledge the message
	Reject               // send a NACK
	Return               // acknowledge in a transaction, roll back, and acknowledge again
	Leave                // drop the connection without acknowledging
)

// OpenWire configures the share of the traffic that uses OpenWire. The same type is used for AMQP.
type OpenWire struct {
	Addrs []string // addresses of all nodes
	Share float64  // fraction of the connections, from 0 to 1; the remainder uses STOMP
}
