// Package config loads the configuration of a node from ActiveMQ's activemq.xml, environment
// variables and flags. Variables override the file, and flags override both.
//
// All settings are defined in one table of keys (see [Keys]). The loader, the command-line flags
// and the reference page are derived from that table. A second table has rules for the ActiveMQ
// elements and attributes that are not keys.
//
// Nothing is dropped silently. Every element and attribute appears in the [Report] as honoured,
// mapped, ignored or refused, with its line and a reason. A configuration with a refused line does
// not load.
package config

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// A Config is the configuration of one node. Load applies all defaults, so callers do not have to.
type Config struct {
	File       string // absolute path of the file that was read; empty without a file
	BrokerName string // the same on all nodes of a cluster
	DataDir    string // absolute

	Store      Store
	Transports []Connector // only connectors of supported protocols, STOMP first
	OpenWire   OpenWire
	Networks   []Network
	Usage      Usage
	Messaging  Messaging
	Log        Log
	Audit      Audit

	Access        *access.Guard // authentication and authorization; nil allows every client to do everything
	AccessFiles   []string      // the files other than File that Access was built from, and the possible places of jolokia-access.xml
	AccessMissing []string      // files that File refers to, that may contain users or passwords, and that cannot be read

	Console Console

	SSL *sslcontext.Context // certificates for all TLS connections; nil if TLS is not used

	AdminSocket string         // unix socket of the local management endpoint, absolute
	PIDFile     string         // absolute
	PIDCopy     string         // second PID file, where ActiveMQ's tools expect it; empty without a configuration file
	Zone        *time.Location // time zone of the log and of schedules; nil means the system's time zone
	StopTimeout time.Duration  // how long a graceful stop may take before connections are closed
	CheckPeriod time.Duration  // between checks for changed configuration files; 0 disables them
	Quotas      limits.Quotas  // limits on the objects that clients create; zero fields take their defaults
	Rates       limits.Rates   // limits on what each user sends
	MemoryLimit int64          // bytes; the soft limit for the Go runtime, and the base of memory percentages
	granted     int64          // bytes; the memory limit of the container or service, or 0

	report *Report
}

// Election says how the nodes of a cluster find each other.
type Election string

// The election modes. Alone is a single node, which elects itself.
const (
	Alone     Election = "none"
	ZooKeeper Election = "zookeeper"
	Peers     Election = "peers"
)

// A Store configures the persistence adapter: the durable store of one node and its replication.
type Store struct {
	Adapter  string // the configuring element: replicatedLevelDB, levelDB or kahaDB; empty without a file
	Dir      string // absolute
	Replicas int    // number of cluster members; 1 for a single node
	Election Election

	Bind          string // host:port for incoming replication connections; port 0 selects a free port
	Hostname      string // advertised to the other nodes, never empty
	ConnectURL    string // host:port advertised instead of Hostname and the port, empty if not set
	Weight        int    // among equally up-to-date nodes, the highest weight wins the election
	Preferred     string // "true", "false", or the member name of the preferred master; see IsPreferred
	SecurityToken string // shared secret for replication connections; empty disables authentication

	TLS             bool   // replication connections are encrypted with the certificates of Config.SSL
	PlainLinks      bool   // with TLS, also allow replication connections without TLS
	CertificateName string // host name required in every node's certificate; empty means the node's own host

	Follow         []string // http or https URLs of the cluster that this standby site replicates from; empty otherwise
	FollowUser     string   // user name for the Follow URLs
	FollowPassword string
	FollowKeys     []nodekey.Public   // approved keys of the nodes at the http URLs
	FollowEnabled  sslcontext.Enabled // TLS versions and cipher suites for the Follow URLs

	Clients     string        // nodes that accept clients: ClientsMaster or ClientsAll
	HoldClients time.Duration // with ClientsAll: how long a node keeps its clients without a master
	DrainDelay  time.Duration // with ClientsAll: how long a draining node waits for load balancers

	Container    string // free text that is shown in ZooKeeper
	ReplaceAfter time.Duration

	ZK    ZK       // with Election ZooKeeper
	Peers []string // host:port of every node, with Election Peers
	Self  string   // the entry of Peers that is this node

	Sync []string // the configured sync modes; the effective mode is always quorum_disk, see Guarantee

	SegmentSize    int64 // bytes per log segment file
	LogLimit       int64 // bytes of log that are kept after their entries have been written to the index
	CacheSize      int64 // bytes of the index's block cache
	GenerationSize int64 // bytes of log after which the pending messages are written to the index

	RetainedLogSize int64 // bytes of log segments that the index may retain instead of copying their bodies
}

// ZK configures the ZooKeeper ensemble that a cluster uses for discovery and elections.
type ZK struct {
	Addresses      []string // host:port
	Password       string   // empty gives write access to every client of the ensemble
	Path           string
	SessionTimeout time.Duration

	Secure  bool                // connections are encrypted
	SSL     *sslcontext.Context // certificates for encrypted connections; nil unless Secure is set
	AnyHost bool                // skip host name verification of the server's certificate
	Enabled sslcontext.Enabled  // TLS versions and cipher suites

	root string // chroot path after the addresses; it is prepended to Path
}

// A Connector is a port that clients connect to.
type Connector struct {
	Name   string // as in the file; unique
	Scheme string // stomp, tcp for OpenWire, amqp, mqtt, auto, or ws for WebSocket
	Bind   string // host:port; port 0 is dynamic
	URI    string // as written

	TLS *sslcontext.Terms // nil if the connector does not use TLS

	Proxies []netip.Prefix // load balancers that send a PROXY header

	Allow        []netip.Prefix // the clients that may connect; empty: all
	Deny         []netip.Prefix // the clients that are refused, even if Allow has them
	listsEnabled bool

	Speaks   []string // the accepted protocols: stomp, tcp, amqp, mqtt or ws
	Off      []string // the protocols that a ws:// connector refuses, because a flag or a variable turns them off
	Optional bool     // a default connector: if its port is in use, the node runs without it

	MaxConnections int           // 0 means no limit for this connector
	MaxFrameSize   int64         // bytes
	ConnectTimeout time.Duration // time allowed for the first frame
	HeartBeat      [2]int        // expected and sent intervals in milliseconds, for clients that negotiate none
	HeartBeatGrace float64       // multiplies the expected heart-beat interval
	DetectTimeout  time.Duration // time allowed for protocol detection on an auto connector
	Steal          bool          // a new connection takes over a client id that is in use
	Origins        []string      // web origins that may open a WebSocket connection
	MaxConsumers   int           // per connection; 0 selects the default limit
	WriteTimeout   time.Duration // how long a write to a client may block; 0 means no limit
	SocketBuffer   int64         // bytes in each direction; 0 means the system default

	// For OpenWire.
	Inactivity    *time.Duration // nil if not set; 0 disables the inactivity checks
	InitialDelay  time.Duration  // delay before a client starts its inactivity monitor; 0 if not set
	UpdateClients bool           // send the addresses of all nodes to clients
	TightEncoding bool
	Cache         bool
	Version       int  // highest OpenWire version offered
	OldestVersion int  // lowest OpenWire version accepted
	MaxProducers  int  // per connection; 0 selects the default limit
	WarnOnClose   bool // log clients that leave without a clean disconnect

	// For AMQP.
	ProducerCredit int           // messages
	Transformer    string        // jms, native or raw
	WithoutSASL    bool          // clients may begin without a SASL exchange
	IdleTimeout    time.Duration // 0 disables the timeout
	MaxAMQPFrame   int64         // bytes

	// For MQTT.
	KeepIDs       bool          // refuse a client whose client id is in use
	KeepAlive     time.Duration // for clients that request no keep-alive; 0 disables it
	VirtualTopics bool          // subscriptions of persistent sessions are queues of virtual topics
	Prefetch      int           // 0 or less selects the prefetch of the destination policy
	DollarTopics  bool          // clients may publish to topics that start with $

	monitored   bool // useInactivityMonitor; false sets Inactivity to 0
	tlsRequired bool // a flag or an environment variable requires TLS
	line        int  // in the file
}

// URLScheme returns the scheme that clients use in their URL for this connector.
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

// OpenWire holds the node addresses that are advertised to OpenWire clients.
type OpenWire struct {
	Addresses  []string // host:port of all nodes; if empty, see Connector.UpdateClients
	ConnectURL string   // host:port of this node; empty means the address that the client connected to

	SecureAddresses []string // host:port of all nodes for TLS connectors; if nil, the main connector uses Addresses
}

// Usage holds the broker-wide resource limits. Sizes are in bytes.
type Usage struct {
	Memory            int64         // bodies and headers held for dispatch
	Store             int64         // pending persistent messages
	Temp              int64         // non-persistent messages that spilled to disk
	Handover          int64         // size of the non-persistent messages that a planned transfer passes on
	Transaction       int64         // size of one transaction, and of all open transactions together
	BinTime           time.Duration // how long purged, removed or deleted messages stay in the bin; 0 disables the bin
	BinLimit          int64         // disk space for the bin; 0 means a tenth of Store
	History           time.Duration // how long consumed messages can be read again; 0: no history
	HistoryLimit      int64         // disk space for the history; 0 means a share of the disk
	TraceLimit        int64         // memory for the message trace; 0: no trace
	FailIfNoSpace     bool          // reject a send immediately when the store is full
	FailIfNoSpaceWait time.Duration // if FailIfNoSpace is false, reject a blocked send after this time; 0: the broker's default
}

// Log configures the node's log.
type Log struct {
	Format string // text or json
	Level  string // debug, info, warn, error
	File   string // empty: standard output
}

// Audit configures the audit log.
type Audit struct {
	File string // absolute
	Size int64  // bytes of one file
}

// Quorum returns the number of nodes that must store a message before it is confirmed: a majority
// of the members.
func (s Store) Quorum() int { return s.Replicas/2 + 1 }

// Guarantee returns a line for the startup log with the configured sync modes and the durability
// that a confirmation provides.
func (s Store) Guarantee() string {
	given := fmt.Sprintf("a confirmed message is flushed to disk by %d of %d nodes", s.Quorum(), s.Replicas)
	if s.Replicas == 1 {
		given = "a confirmed message is flushed to this node's disk"
	}
	word := strings.Join(s.Sync, ", ")
	if word == guaranteed {
		return fmt.Sprintf("sync=%q: %s", word, given)
	}
	return fmt.Sprintf("sync=%q is configured, but %s is used: %s", word, guaranteed, given)
}

// MemberName returns this node's member name in the cluster, which must not change across restarts. The
// name is the node's entry in peers, or else connectUrl, or else the host name and port. With a
// dynamic port, it is the host name and the store directory.
func (s Store) MemberName() string {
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
