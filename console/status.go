// Package console is what a person or a monitor sees of a node over HTTP. So
// far it is the local management endpoint: HTTP and JSON on a unix socket in the
// data directory, which only the user that runs the node can open.
//
//	GET  /status    Status
//	GET  /health    Health; 200 when ready, 503 when not
//	GET  /explain?destination=queue://NAME  Explanation
//	POST /transfer  {"to": "SEAT"}; empty: the best slave. 200, or 409 with {"error": …}
//	POST /stop      202; the node stops gracefully
//
//	/api/v1/…       the JSON API of package api, which does everything else
package console

import "time"

// Role is what a node is at the moment, in an operator's words.
type Role string

// The roles.
const (
	Master   Role = "master"   // leads and serves clients
	Slave    Role = "slave"    // follows a master
	Electing Role = "electing" // knows of no master
	Founding Role = "founding" // waits for the others: it is empty, or has the only copy of its messages
	Failed   Role = "failed"   // its disk failed; it is up to tell so
	Stopping Role = "stopping" // hands over and ends

	Following Role = "following" // follows another cluster, and serves nobody
)

// Status is what a node knows of itself and of its cluster. Nodes may differ
// for a moment.
type Status struct {
	Broker   string    `json:"broker"`
	Version  string    `json:"version"`
	PID      int       `json:"pid"`
	Started  time.Time `json:"started"`
	Node     string    `json:"node"` // the seat of this node
	Role     Role      `json:"role"`
	Ready    bool      `json:"ready"`             // a master that serves, or a slave that follows
	Reason   string    `json:"reason,omitempty"`  // why it is not ready, or why it failed
	Fault    bool      `json:"fault,omitempty"`   // the reason is one that a person has to look at: it is not only that others are away
	Master   string    `json:"master,omitempty"`  // the seat of the master, if one is known
	Clients  []string  `json:"clients,omitempty"` // URLs by which clients reach the master
	Console  string    `json:"console,omitempty"` // URL of this node's console
	Election string    `json:"election"`          // zookeeper, peers or none
	Replicas int       `json:"replicas"`
	// ConfiguredReplicas is the number of nodes in this node's configuration. Replicas is lower after a restore, until the others have joined.
	ConfiguredReplicas int    `json:"configuredReplicas,omitempty"`
	Quorum             int    `json:"quorum"`
	Guarantee          string `json:"guarantee"` // what a confirmation means

	Term      uint64 `json:"term"`
	Position  uint64 `json:"position"`  // last entry of this node's log
	Committed uint64 `json:"committed"` // last entry that a majority holds, as far as it knows
	Applied   uint64 `json:"applied"`

	Members    []Member    `json:"members"` // all seats, this node's among them
	Connectors []Connector `json:"connectors"`
	Bridges    []Bridge    `json:"bridges,omitempty"` // to other brokers, only on the master
	Store      Store       `json:"store"`
	Failovers  []Failover  `json:"failovers,omitempty"` // that this node has seen, the newest first
	Notes      []string    `json:"notes,omitempty"`     // what an operator should look at
	Site       *Site       `json:"site,omitempty"`      // with the role following
}

// A Site is the cluster that a node follows.
type Site struct {
	Leader       string `json:"leader,omitempty"`   // URL of its node that is read
	Last         uint64 `json:"last"`               // last entry that it had committed, as far as is known
	Behind       uint64 `json:"behind"`             // entries that are missing here
	BehindMillis int64  `json:"behindMillis"`       // since it had committed what is here
	Fetching     bool   `json:"fetching,omitempty"` // a checkpoint of it is on its way
	Problem      string `json:"problem,omitempty"`  // why nothing comes
	Unknown      bool   `json:"unknown,omitempty"`  // the cluster does not answer, so more entries than Behind may be missing
}

// A Failover is a change of the master.
type Failover struct {
	At     time.Time `json:"at"`
	Term   uint64    `json:"term"`
	Master string    `json:"master,omitempty"` // the new one
	Gap    int64     `json:"gapMillis"`        // without a master; on the new master itself, until it served clients
}

// A Member is a seat of the cluster, as this node sees it.
type Member struct {
	Seat      string `json:"seat"`
	Address   string `json:"address,omitempty"`   // of its replication links
	Role      Role   `json:"role,omitempty"`      // as it says itself; empty if it does not answer
	Up        bool   `json:"up"`                  // its links are up
	Encrypted bool   `json:"encrypted,omitempty"` // … and over TLS
	Vacant    bool   `json:"vacant,omitempty"`    // nobody has taken the seat yet
	Learning  bool   `json:"learning,omitempty"`
	Position  uint64 `json:"position"`             // last entry that it is known to hold
	Lag       uint64 `json:"lag"`                  // entries behind the master, on the master only
	Late      int64  `json:"lateMillis,omitempty"` // since it had all that the master had, likewise
	SilentFor int64  `json:"silentForMillis,omitempty"`
	Weight    int    `json:"weight,omitempty"`
	Unfit     string `json:"unfit,omitempty"` // why it does not stand for master
}

// Missing reports whether the member ought to be there and is not.
func (m Member) Missing() bool { return !m.Up }

// A Connector is a port for clients.
type Connector struct {
	Name        string `json:"name"`
	Address     string `json:"address"`
	Open        bool   `json:"open"` // only on the master
	Connections int    `json:"connections"`
	Refused     uint64 `json:"refused,omitempty"` // connections that found no place
	Faults      uint64 `json:"faults,omitempty"`  // connections that ended because of what the client sent
	TLS         bool   `json:"tls,omitempty"`
	// Speaks has the protocols: stomp, tcp for OpenWire, ws.
	Speaks []string `json:"speaks,omitempty"`
}

// A Bridge forwards messages to another broker, and with Duplex from there.
type Bridge struct {
	Connector string    `json:"connector"`
	URL       string    `json:"url"`
	Broker    string    `json:"broker,omitempty"` // name of the other one, if it was ever connected
	Connected bool      `json:"connected"`
	Since     time.Time `json:"since"` // it is connected, or is not
	Duplex    bool      `json:"duplex,omitempty"`
	Forwarded uint64    `json:"forwarded"` // messages that the other side has confirmed, since this node is the master
	Fetched   uint64    `json:"fetched,omitempty"`
	UnderWay  int       `json:"underWay"`          // not confirmed yet
	Trouble   string    `json:"trouble,omitempty"` // why it is not connected, or what is not forwarded
}

// Store tells how much is kept.
type Store struct {
	Directory  string `json:"directory"`
	LogBytes   int64  `json:"logBytes"`
	IndexBytes int64  `json:"indexBytes"`
	Queues     int    `json:"queues"`
	Messages   int64  `json:"messages"`
}

// Health is the short answer for a monitor.
type Health struct {
	Ready  bool   `json:"ready"`
	Role   Role   `json:"role"`
	Reason string `json:"reason,omitempty"`
}
