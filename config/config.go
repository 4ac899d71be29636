// Package config reads the configuration of a node: ActiveMQ's activemq.xml,
// environment variables and flags, the later ones winning over the earlier.
//
// There is one table of keys (see Keys). The loader, the flags of the commands
// and the reference page are all made from it, so a key that is not in the
// table does not exist. Whatever else a file contains is judged by a second
// table, of what is known and not taken up, and each element and attribute
// ends up in the Report as honoured, mapped, ignored or refused, with its line
// and a reason. Nothing is dropped silently. A configuration with a refused
// line does not load.
//
// The package knows text and values. It opens the file and the property files
// that the file names. Otherwise it only looks whether a directory is there.
package config

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/internal/limits"
	"github.com/quorate/quorate/sslcontext"
)

// A Config is what one node needs to know. Load gives complete ones: no field
// has to be defaulted by whoever reads it.
type Config struct {
	File       string // the file that was read, absolute; empty without one
	BrokerName string // the same on all nodes of a cluster
	DataDir    string // absolute

	Store      Store
	Transports []Connector // only those that are served, STOMP first
	OpenWire   OpenWire
	Networks   []Network
	Usage      Usage
	Messaging  Messaging
	Log        Log
	Audit      Audit

	Access        *access.Guard // who may log in, and what they may do; nil: everybody may do everything
	AccessFiles   []string      // that it was made of, beside File
	AccessMissing []string      // that File names, that may have users or passwords, and that cannot be read

	Console Console

	SSL *sslcontext.Context // of all that has TLS; nil if nothing has

	AdminSocket string         // unix socket of the local management endpoint, absolute
	PIDFile     string         // absolute
	PIDCopy     string         // where the tools of ActiveMQ look for the process id; empty without a file
	Zone        *time.Location // of the log and of schedules; nil: that of the machine
	StopTimeout time.Duration  // how long a graceful stop may take before connections are cut
	Quotas      limits.Quotas  // on the objects that clients create; zero fields take their defaults
	MemoryLimit int64          // bytes; the soft limit handed to the Go runtime, and what percentages of memory refer to

	report *Report
}

// Election says how the nodes of a cluster find each other.
type Election string

// The elections. Alone is a single node, which elects itself.
const (
	Alone     Election = "none"
	ZooKeeper Election = "zookeeper"
	Peers     Election = "peers"
)

// A Store is the persistence adapter: one node's durable store, replicated or
// not.
type Store struct {
	Adapter  string // the element it was configured by: replicatedLevelDB, levelDB, kahaDB; empty without a file
	Dir      string // absolute
	Replicas int    // seats of the cluster; 1 is a node alone
	Election Election

	Bind          string // host:port that replication links are accepted on; port 0 is dynamic
	Hostname      string // advertised to the other nodes, never empty
	ConnectURL    string // host:port advertised instead of Hostname and the port, empty if not set
	Weight        int    // the higher one wins among equally recent nodes
	SecurityToken string // shared secret of the links; empty proves nothing

	TLS             bool   // links are encrypted, with the certificates of Config.SSL
	PlainLinks      bool   // with TLS: a node without it is linked all the same
	CertificateName string // that the certificate of each node has; empty: the host of the node

	Follow         []string // URLs of nodes of another cluster, http or https; empty: this one follows none
	FollowUser     string   // login there
	FollowPassword string

	Container    string // free text that is shown in ZooKeeper
	ReplaceAfter time.Duration

	ZK    ZK       // with Election ZooKeeper
	Peers []string // host:port of every node, with Election Peers
	Self  string   // the entry of Peers that is this node

	Sync []string // the words written; the guarantee is always quorum_disk, see Guarantee

	SegmentSize    int64 // bytes of one file of the log
	LogLimit       int64 // bytes of log kept behind the index
	CacheSize      int64 // bytes of the index's block cache
	GenerationSize int64 // bytes of recent operations held in memory before they go to the index
}

// ZK is the ZooKeeper ensemble that a cluster meets at.
type ZK struct {
	Addresses      []string // host:port
	Password       string   // empty: open to everybody who reaches the ensemble
	Path           string
	SessionTimeout time.Duration

	Secure  bool                // connections are encrypted
	SSL     *sslcontext.Context // with what; nil if they are not
	AnyHost bool                // a server's certificate may be for another host

	root string // path behind the addresses, which comes before Path
}

// A Connector is a port that clients connect to.
type Connector struct {
	Name   string // as in the file; unique
	Scheme string // stomp, tcp for OpenWire, amqp, mqtt, auto, or ws for WebSocket
	Bind   string // host:port; port 0 is dynamic
	URI    string // as written

	TLS *sslcontext.Terms // nil: what is sent is not encrypted

	Proxies []netip.Prefix // load balancers that send a PROXY header

	Speaks   []string // stomp, tcp, amqp, mqtt, ws: the protocols, of which clients choose one
	Optional bool     // nobody asked for it: where its port is taken, the node serves without it

	MaxConnections int           // 0: no limit of its own
	MaxFrameSize   int64         // bytes
	ConnectTimeout time.Duration // for the first frame
	HeartBeat      [2]int        // milliseconds, for clients that negotiate none: what we expect, what we send
	HeartBeatGrace float64       // multiplies the interval that we wait for
	DetectTimeout  time.Duration // for the first bytes, where there are several protocols
	Steal          bool          // a client id in use is taken from the other connection
	Origins        []string      // whose web pages may connect, for WebSocket
	MaxConsumers   int           // of a connection; 0: no limit
	WriteTimeout   time.Duration // for a client that takes nothing; 0: for ever
	SocketBuffer   int64         // bytes, of each direction; 0: the system's

	// For OpenWire.
	Inactivity    time.Duration // 0: never
	InitialDelay  time.Duration // before a client looks for inactivity
	UpdateClients bool          // clients are told where the nodes are
	TightEncoding bool
	Cache         bool
	Version       int  // the highest
	OldestVersion int  // that a client may speak
	MaxProducers  int  // of a connection; 0: no limit
	WarnOnClose   bool // clients that go without a farewell are logged

	// For AMQP.
	ProducerCredit int           // messages
	Transformer    string        // jms, native or raw
	WithoutSASL    bool          // clients may begin without a SASL exchange
	IdleTimeout    time.Duration // 0: never
	MaxAMQPFrame   int64         // bytes

	// For MQTT.
	KeepIDs       bool          // a client is refused whose client id is in use
	KeepAlive     time.Duration // of clients that want none; 0: none
	VirtualTopics bool          // lasting subscriptions are queues of virtual topics
	Prefetch      int           // 0 or less: the policy's
	DollarTopics  bool          // clients may publish to them

	monitored   bool // false: there is no inactivity
	tlsRequired bool // a flag or a variable wants it to have TLS
	line        int  // in the file
}

// URLScheme is how the URL of a client begins.
func (c *Connector) URLScheme() string {
	switch {
	case c.TLS == nil:
		return c.Scheme
	case c.Scheme == "tcp":
		return "ssl"
	case c.Scheme == "ws":
		return "wss"
	}
	return c.Scheme + "+ssl"
}

// OpenWire is what its clients are told of the nodes.
type OpenWire struct {
	Addresses  []string // host:port of all nodes; empty: see Connector.UpdateClients
	ConnectURL string   // host:port of this node; empty: what clients have connected to

	SecureAddresses []string // host:port of all nodes, for connectors with TLS; empty: Addresses, if they are the only ones
}

// Usage are the limits of the whole broker, in bytes.
type Usage struct {
	Memory            int64         // bodies and headers held for dispatch
	Store             int64         // pending persistent messages
	Temp              int64         // non-persistent messages that spilled to disk
	Transaction       int64         // of one transaction, and of all that are open
	BinTime           time.Duration // how long what was purged, removed or deleted can be brought back; 0: not at all
	BinLimit          int64         // disk for that; 0: a tenth of Store
	TraceLimit        int64         // memory for the message trace; 0: no trace
	FailIfNoSpace     bool          // a send that meets a full store is refused at once instead of waiting
	FailIfNoSpaceWait time.Duration // … or after this long
}

// Log says what is logged, and how.
type Log struct {
	Format string // text or json
	Level  string // debug, info, warn, error
	File   string // empty: standard output
}

// Audit says where is written who has done what.
type Audit struct {
	File string // absolute
	Size int64  // bytes of one file
}

// Quorum is the number of nodes that have to hold a message before it is
// confirmed: more than half of the seats.
func (s Store) Quorum() int { return s.Replicas/2 + 1 }

// Guarantee says in a line what a confirmation means, for the log at start:
// the sync words as written and what is given for them.
func (s Store) Guarantee() string {
	given := fmt.Sprintf("a confirmed message is flushed to disk by %d of %d nodes", s.Quorum(), s.Replicas)
	if s.Replicas == 1 {
		given = "a confirmed message is flushed to this node's disk"
	}
	word := strings.Join(s.Sync, ", ")
	if word == guaranteed {
		return fmt.Sprintf("sync=%q: %s", word, given)
	}
	return fmt.Sprintf("sync=%q is written, %s is given: %s", word, guaranteed, given)
}

// Seat is the name of this node's place in the cluster, which must be the same
// after a restart: the entry of the peers list; else connectUrl; else host name
// and port; and where the port is dynamic, host name and store directory.
func (s Store) Seat() string {
	switch {
	case s.Election == Peers:
		return s.Self
	case s.ConnectURL != "":
		return s.ConnectURL
	}
	if _, port, err := net.SplitHostPort(s.Bind); err == nil && port != "0" {
		return net.JoinHostPort(s.Hostname, port)
	}
	return s.Hostname + ":" + filepath.ToSlash(s.Dir)
}
