package load

import (
	"time"

	"github.com/quorate/quorate/internal/testkit/history"
)

// A Plan says what to drive.
type Plan struct {
	Addrs     []string // STOMP addresses of all nodes; one of them is the master
	OpenWire  OpenWire // what else they speak
	AMQP      OpenWire // likewise
	MQTT      []string // addresses of all nodes, for devices
	QoS       byte     // 1 or 2: all clients are devices, and Queues topics, to which a consumer subscribes at once; 0: none is
	Queues    []string // destinations; producer i sends to Queues[i%len], consumers likewise
	Producers int
	Consumers int
	Window    int // requests in flight a producer
	Size      int // bytes of a body, at least the key's
	Name      string
	Volatile  bool // non-persistent
	Prefetch  int

	Rate  float64            // messages a second, of all producers together; 0: as many as the windows let
	Rules history.Rules      // of the history, where Start makes it
	Watch []*history.History // further histories that know of what is sent: those of other subscribers

	After []*Run // producers wait until these are subscribed

	Tx     int  // messages a transaction; 0: no transactions
	Spread bool // the messages of a transaction go to all Queues in turn
	Undo   int  // each so many transactions are not committed: rolled back or abandoned; 0: all are

	Life   func(k history.Key) time.Duration // time to live; may be nil
	Delay  func(k history.Key) time.Duration // AMQ_SCHEDULED_DELAY; may be nil
	Copies int                               // AMQ_SCHEDULED_REPEAT: each message comes so many times; 0: once
	Client string                            // URL for the product's own client, which sends for the producers
	Repeat bool                              // what was not confirmed is sent again, numbered; each tenth is sent twice anyway

	Connect   []string                     // further headers of a consumer's CONNECT
	From      []string                     // where consumers take from; nil: Queues
	Headers   func(k history.Key) []string // further headers of SEND; may be nil
	Subscribe func(consumer int) []string  // further headers of SUBSCRIBE; may be nil
	Ack       string                       // client-individual when empty; client, auto
	Manner    func(k history.Key) Manner   // what becomes of a message at its first delivery; nil: Accept
	Forward   string                       // what is taken is sent there, in one transaction
	Hasty     int                          // a consumer breaks its connection after so many messages; 0: never
	Home      time.Duration                // a consumer goes after so long; 0: it stays
	Away      time.Duration                // … and comes back after so long
	Leaver    *unsubscriber                // a durable subscriber that unsubscribes when it goes
	Idle      bool                         // consumers are there only while all are to stay: see Rest
}

// A Manner is what a consumer does with a message.
type Manner int

const (
	Accept Manner = iota // acknowledge it
	Reject               // NACK it
	Return               // acknowledge it in a transaction, roll that back, and accept it
	Leave                // break the connection with what is not acknowledged
)

// OpenWire says how much of the traffic speaks OpenWire, or another protocol.
type OpenWire struct {
	Addrs []string // of all nodes
	Share float64  // of the connections, 0 to 1; the others speak STOMP
}
