// Package console implements a node's local management endpoint and defines the status types that
// all management interfaces share. The endpoint speaks HTTP and JSON on a Unix socket in the data
// directory. Only the user that runs the node can open the socket.
//
//	GET  /health    Health; 200 when ready, 503 otherwise
//	POST /stop      202; the node shuts down gracefully
//
//	/api/v1/…       the JSON API of package api, for all other operations
package console

import (
	"time"

	"github.com/quorate/quorate/internal/security/protection"
)

// Role is a node's current role, as shown to operators.
type Role string

// The roles.
const (
	Master   Role = "master"   // leads and serves clients
	Slave    Role = "slave"    // follows a master
	Electing Role = "electing" // knows no master
	Founding Role = "founding" // bootstrapping: the node waits for the others, because its store is empty or holds the only copy of the messages
	Failed   Role = "failed"   // the disk failed; the process stays up to report the failure
	Stopping Role = "stopping" // is transferring leadership and shutting down

	Following Role = "following" // is a standby site: replicates from another cluster and serves no clients
)

// Status is a node's view of itself and its cluster. The views of different nodes may differ
// briefly.
type Status struct {
	Broker   string    `json:"broker"`
	Version  string    `json:"version"`
	PID      int       `json:"pid"`
	Started  time.Time `json:"started"`
	Node     string    `json:"node"` // this node's member name
	Role     Role      `json:"role"`
	Ready    bool      `json:"ready"`             // the node is a serving master, or a slave that follows one
	Reason   string    `json:"reason,omitempty"`  // why the node is not ready, or why it failed
	Fault    bool      `json:"fault,omitempty"`   // Reason needs an operator's attention; the node is not merely waiting for other nodes
	Lasting  bool      `json:"lasting,omitempty"` // the Fault ends only with a restart, so it is useless to wait for the node
	Master   string    `json:"master,omitempty"`  // the master's member name, if known
	Clients  []string  `json:"clients,omitempty"` // URLs at which clients reach the master, or this node if Edge is accepting
	Console  string    `json:"console,omitempty"` // URL of this node's console
	Edge     EdgeState `json:"edge,omitempty"`    // with clients="all": whether this node accepts clients
	Election string    `json:"election"`          // zookeeper, peers or none
	Replicas int       `json:"replicas"`
	// ConfiguredReplicas is the number of nodes in this node's configuration. After a restore,
	// Replicas is lower than ConfiguredReplicas until the other nodes have joined.
	ConfiguredReplicas int    `json:"configuredReplicas,omitempty"`
	Quorum             int    `json:"quorum"`
	Guarantee          string `json:"guarantee"` // the durability guarantee of a confirmed message

	Requires protection.Set `json:"requires,omitempty"` // what a node needs to serve clients: logins, permissions or both

	Term      uint64 `json:"term"`
	Position  uint64 `json:"position"`  // last entry of this node's log
	Committed uint64 `json:"committed"` // last entry known to be stored on a majority
	Applied   uint64 `json:"applied"`

	Members    []Member    `json:"members"` // all members, including this node
	Connectors []Connector `json:"connectors"`
	Bridges    []Bridge    `json:"bridges,omitempty"` // bridges to other brokers; only on the master
	Store      Store       `json:"store"`
	Failovers  []Failover  `json:"failovers,omitempty"` // the cluster's last changes of master, newest first
	Notes      []string    `json:"notes,omitempty"`     // warnings for the operator; see AddNote
	NoteCodes  []NoteCode  `json:"noteCodes,omitempty"` // the code of each note, in the same order
	Alerts     []Alert     `json:"alerts,omitempty"`    // see Assess; only in the API
	Site       *Site       `json:"site,omitempty"`      // set if the role is Following

	Key          string      `json:"key,omitempty"`          // fingerprint of this node's key
	Applicants   []Applicant `json:"applicants,omitempty"`   // nodes that this node refuses until their keys are approved
	ApprovedKeys []string    `json:"approvedKeys,omitempty"` // admitted keys that no member has, such as those of spare nodes

	Damage    Damage    `json:"damage,omitzero"`
	Integrity Integrity `json:"integrity,omitzero"`

	LastTransfer *Handover `json:"lastTransfer,omitempty"` // the last planned transfer from this node to another
	Inherited    *int64    `json:"inherited,omitempty"`    // on the master: the messages that it has kept from the planned transfer before its term
	ResumedEdges []string  `json:"resumedEdges,omitempty"` // on the master: the members whose client connections it has taken over

	ConfigMismatches []ConfigMismatch `json:"configMismatches,omitempty"` // connected nodes whose configurations differ from this node's
}

// An Applicant is a node that asks to join the cluster. It has chosen its name and address itself.
type Applicant struct {
	MemberName string `json:"seat"`
	Address    string `json:"address"`
	Key        string `json:"key"`
}

// A Site describes the primary cluster that a standby site replicates from.
type Site struct {
	Leader       string `json:"leader,omitempty"`   // URL of the node that the standby site reads from
	Last         uint64 `json:"last"`               // last entry that the primary cluster is known to have committed
	Behind       uint64 `json:"behind"`             // number of entries that the standby site lacks
	BehindMillis int64  `json:"behindMillis"`       // age of the standby site's newest entry, measured from its commit on the primary cluster
	Fetching     bool   `json:"fetching,omitempty"` // a checkpoint is being downloaded
	Problem      string `json:"problem,omitempty"`  // why replication is stalled
	Unknown      bool   `json:"unknown,omitempty"`  // the primary cluster is unreachable, so more than Behind entries may be missing
	Undated      bool   `json:"undated,omitempty"`  // BehindMillis is only the time since this node started
}

// A Member is a member of the cluster, as seen by this node.
type Member struct {
	MemberName string `json:"seat"`                 // the member's name
	Address    string `json:"address,omitempty"`    // replication address
	Key        string `json:"key,omitempty"`        // fingerprint of the member's pinned key
	Role       Role   `json:"role,omitempty"`       // as reported by the member; empty if it is unreachable
	Up         bool   `json:"up"`                   // the replication connections are up
	Encrypted  bool   `json:"encrypted,omitempty"`  // the replication connections are up; they always use TLS
	Vacant     bool   `json:"vacant,omitempty"`     // no node has joined as this member yet
	Learning   bool   `json:"learning,omitempty"`   // the member is joining or catching up
	Position   uint64 `json:"position"`             // last entry that the member is known to have
	Lag        uint64 `json:"lag"`                  // entries behind the master; only on the master
	Late       int64  `json:"lateMillis,omitempty"` // time since the member was last fully caught up; only on the master
	SilentFor  int64  `json:"silentForMillis,omitempty"`
	Weight     int    `json:"weight,omitempty"`
	Unfit      string `json:"unfit,omitempty"`     // why the member is not eligible for election
	Obstacle   string `json:"obstacle,omitempty"`  // why the member cannot receive the snapshot that it needs
	Damaged    bool   `json:"damaged,omitempty"`   // the member has damaged data that is not repaired yet
	Diverged   bool   `json:"diverged,omitempty"`  // the member has committed entries that the master lacks, and does not replicate
	Preferred  bool   `json:"preferred,omitempty"` // the member is connected and is configured as the preferred master

	Flush int64 `json:"flushMicros,omitempty"` // usual duration of the member's last log writes
	Slow  bool  `json:"slow,omitempty"`        // the member's disk is much slower than the others

	Edge           EdgeState `json:"edge,omitempty"`           // with clients="all": whether the member accepts clients
	Connections    int       `json:"connections,omitempty"`    // client connections on the member's ports, if the member reports them
	DrainDiscarded uint64    `json:"drainDiscarded,omitempty"` // with EdgeDrained: messages that the drain and its transfer have discarded

	Version    string `json:"version,omitempty"`    // empty if the member is unreachable
	ClientURLs string `json:"clientUrls,omitempty"` // of the member's connectors, open or not, separated by spaces
}

// Missing reports whether the member is down or unreachable.
func (m Member) Missing() bool { return !m.Up }

// A Connector is a transport connector: a port that accepts clients.
type Connector struct {
	Name        string `json:"name"`
	Address     string `json:"address"`
	Open        bool   `json:"open"` // only on the master, unless the node runs with clients="all"
	Connections int    `json:"connections"`
	Refused     uint64 `json:"refused,omitempty"` // connections rejected by the connection limit
	Faults      uint64 `json:"faults,omitempty"`  // connections closed because the client sent invalid data
	TLS         bool   `json:"tls,omitempty"`
	// Speaks lists the connector's protocols, such as stomp, ws, or tcp for OpenWire.
	Speaks []string `json:"speaks,omitempty"`
}

// A Bridge forwards messages to a remote broker. A duplex bridge also fetches messages from the
// remote broker.
type Bridge struct {
	Connector string    `json:"connector"`
	URL       string    `json:"url"`
	Broker    string    `json:"broker,omitempty"` // the remote broker's name, if the bridge has ever connected
	Connected bool      `json:"connected"`
	Since     time.Time `json:"since"` // when Connected last changed
	Duplex    bool      `json:"duplex,omitempty"`
	Forwarded uint64    `json:"forwarded"` // messages confirmed by the remote broker since this node became master
	Fetched   uint64    `json:"fetched,omitempty"`
	UnderWay  int       `json:"underWay"`          // messages forwarded and not yet confirmed
	Blocked   bool      `json:"blocked,omitempty"` // the bridge is connected, but a broker refuses a subscription or a message
	Refused   bool      `json:"refused,omitempty"` // the bridge is disconnected because a login, a name or a certificate is not accepted
	Trouble   string    `json:"trouble,omitempty"` // why the bridge is disconnected, or which messages it cannot forward
}

// Store describes the size of a node's store.
type Store struct {
	Directory  string `json:"directory"`
	LogBytes   int64  `json:"logBytes"`
	IndexBytes int64  `json:"indexBytes"`
	Queues     int    `json:"queues"`
	Messages   int64  `json:"messages"`

	RetainedLogBytes int64 `json:"retainedLogBytes"` // the part of IndexBytes that is retained log segments

	History *MessageHistory `json:"history,omitempty"` // nil if the node keeps none
}

// MessageHistory describes the history of consumed messages on one node. Other nodes may reach further back.
type MessageHistory struct {
	Since           time.Time `json:"since"`
	Bytes           int64     `json:"bytes"`
	LimitBytes      int64     `json:"limitBytes"`
	RetentionMillis int64     `json:"retentionMillis"`
	ShortenedBy     string    `json:"shortenedBy,omitempty"` // "limit" or "disk" if that has cut the history to less than half of the retention
}

// Health is the short status that monitoring tools request.
type Health struct {
	Ready  bool   `json:"ready"`
	Role   Role   `json:"role"`
	Reason string `json:"reason,omitempty"`
}
