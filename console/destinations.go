package console

import (
	"errors"
	"time"
)

// ErrNotMaster says that a node does not serve clients, and who does.
var ErrNotMaster = errors.New("this node is not the master")

// A Destination is a queue, a topic or a durable subscription.
type Destination struct {
	Name         string `json:"name"` // queue://NAME or topic://NAME
	Subscription string `json:"subscription,omitempty"`
	Client       string `json:"client,omitempty"` // of the subscription
	Pending      uint64 `json:"pending"`
	Bytes        uint64 `json:"bytes"`
	Consumers    int    `json:"consumers"`
	Producers    int    `json:"producers"`
	Enqueued     uint64 `json:"enqueued"` // since this master began
	Dispatched   uint64 `json:"dispatched"`
	Dequeued     uint64 `json:"dequeued"`
	Expired      uint64 `json:"expired"`
	Dead         uint64 `json:"dead"`
	Paused       bool   `json:"paused,omitempty"`

	Balance *Balance `json:"balance,omitempty"` // nil if the master runs a release without balances
}

// A Group is a message group of a queue and the consumer that has it.
type Group struct {
	Name        string `json:"name"`
	Consumer    string `json:"consumer"`    // its connection
	Outstanding int    `json:"outstanding"` // with it, or acknowledged and not settled
	Waiting     int    `json:"waiting"`     // in memory, until it takes more
}

// A JobPlace is where a list of jobs goes on: behind a due time, in milliseconds
// since 1970, and a number.
type JobPlace struct {
	Due int64  `json:"due"`
	ID  uint64 `json:"id"`
}

// A Job is a message that waits for its time.
type Job struct {
	JobPlace
	Name        string    `json:"name"` // its scheduledJobId
	At          time.Time `json:"at"`
	Destination string    `json:"destination"`
	Bytes       int       `json:"bytes"`
	Period      string    `json:"period,omitempty"`
	Cron        string    `json:"cron,omitempty"`
	Left        int       `json:"left"` // deliveries behind the next one, -1 without end
}
