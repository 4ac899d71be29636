package api

import (
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
)

// A Producer is a connection that has sent to a destination, or the sum of the closed connections of one user and host.
type Producer struct {
	Connection  string    `json:"connection,omitempty"` // absent for closed connections
	Client      string    `json:"client,omitempty"`     // the client id
	User        string    `json:"user,omitempty"`
	Address     string    `json:"address"`
	Protocol    string    `json:"protocol"`
	Destination string    `json:"destination"` // where it sends, which may be a virtual topic or another destination that leads here
	Rate        float64   `json:"messagesPerSecond"`
	ByteRate    float64   `json:"bytesPerSecond"`
	Sent        uint64    `json:"sent"`  // since this node became master
	Bytes       uint64    `json:"bytes"` // of their bodies
	LastSend    time.Time `json:"lastSend"`

	// The rate limit of the user, on all its connections together; absent if there is none.
	MessageLimit int  `json:"maxMessagesPerSecond,omitempty"`
	ByteLimit    int  `json:"maxBytesPerSecond,omitempty"`
	Throttled    bool `json:"throttled,omitempty"` // the limit has delayed a send of the user within the last five seconds
}

var producerRoutes = []route{
	{"GET", "/queues/{name}/producers", "list the clients that send to a queue, the fastest first", model.Monitor, listParameters, nil, List[Producer]{}, producersOf},
	{"GET", "/topics/{name}/producers", "list the clients that send to a topic, the fastest first", model.Monitor, listParameters, nil, List[Producer]{}, producersOf},
}

func producersOf(c *call) (any, error) {
	if _, err := c.existing(); err != nil {
		return nil, err
	}
	return paged(func(b *master.Scope, l master.Listing) ([]master.SenderStats, int) {
		return b.SenderPage(c.destination(), l)
	}, producerOf)(c)
}

func producerOf(s *master.SenderStats) Producer {
	return Producer{Connection: s.Connection, Client: s.ClientID, User: s.User, Address: s.Remote, Protocol: s.Protocol, Destination: s.To.String(),
		Rate: s.Rate, ByteRate: s.ByteRate, Sent: s.Messages, Bytes: s.Bytes, LastSend: s.Last,
		MessageLimit: s.Limit.Messages, ByteLimit: s.Limit.Bytes, Throttled: s.Limit.Throttled}
}

// destinationWithSenders is destinationOf, but also counts the clients that send without a producer for d.
func (c *call) destinationWithSenders(d *master.DestinationStats) Destination {
	o := destinationOf(d)
	if b, err := c.broker(); err == nil { // otherwise the master has just changed
		o.Producers = max(o.Producers, b.SenderCount(d.Destination))
	}
	return o
}
