package console

import (
	"errors"
	"time"
)

// ErrNotMaster is returned when a request needs the master and this node is not the master.
var ErrNotMaster = errors.New("this node is not the master")

// A Destination is a queue, a topic or a durable subscription.
type Destination struct {
	Name         string `json:"name"` // queue://NAME or topic://NAME
	Subscription string `json:"subscription,omitempty"`
	Client       string `json:"client,omitempty"` // the client id of the subscription
	Pending      uint64 `json:"pending"`
	Bytes        uint64 `json:"bytes"`
	Consumers    int    `json:"consumers"`
	Producers    int    `json:"producers"`
	Enqueued     uint64 `json:"enqueued"` // since this node became master
	Dispatched   uint64 `json:"dispatched"`
	Dequeued     uint64 `json:"dequeued"`
	Expired      uint64 `json:"expired"`
	Dead         uint64 `json:"dead"`
	Paused       bool   `json:"paused,omitempty"`

	Balance *Balance `json:"balance,omitempty"`
}

// A Group is a message group of a queue, with the consumer that owns the group.
type Group struct {
	Name        string `json:"name"`
	Consumer    string `json:"consumer"`    // the remote address of the owner's connection
	Outstanding int    `json:"outstanding"` // messages in flight, or acknowledged and not yet settled
	Waiting     int    `json:"waiting"`     // messages in memory that wait until the owning consumer can accept more
}

// A JobPlace is a cursor into the list of scheduled messages. It consists of a due time, in
// milliseconds since 1970, and a job number. A listing continues after the cursor.
type JobPlace struct {
	Due int64  `json:"due"`
	ID  uint64 `json:"id"`
}

// A Job is a scheduled message.
type Job struct {
	JobPlace
	Name        string    `json:"name"` // the scheduledJobId
	At          time.Time `json:"at"`
	Destination string    `json:"destination"`
	Bytes       int       `json:"bytes"`
	Period      string    `json:"period,omitempty"`
	Cron        string    `json:"cron,omitempty"`
	Left        int       `json:"left"` // deliveries remaining after the next one; -1 means unlimited
}
