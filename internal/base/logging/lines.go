package logging

import (
	"context"
	"fmt"
	"log/slog"
)

// activemq is the prefix of the component of every ActiveMQ line.
const activemq = "org.apache.activemq."

// Component names, which are the names of ActiveMQ's loggers.
const (
	BrokerService      = activemq + "broker.BrokerService"
	TransportConnector = activemq + "broker.TransportConnector"
	MasterElector      = activemq + "leveldb.replicated.MasterElector"
	MasterStore        = activemq + "leveldb.replicated.MasterLevelDBStore"
	SlaveStore         = activemq + "leveldb.replicated.SlaveLevelDBStore"
	ZKClient           = activemq + "leveldb.replicated.groups.ZKClient"
	Bridge             = activemq + "network.DemandForwardingBridgeSupport"
	LevelDBStore       = activemq + "leveldb.LevelDBStore"
)

// A Line is an ActiveMQ log line that operators search for. Format is a fmt format string with
// exactly ActiveMQ's text, including its typos.
type Line struct {
	Level     slog.Level
	Component string
	Format    string
	When      string // when the line is logged, followed by its arguments
}

// Log logs the line with args as the arguments of its format. Of the logger's own attributes, only
// the thread is printed.
func (l *Line) Log(log *slog.Logger, args ...any) {
	log.LogAttrs(Complete(context.Background()), l.Level, l.Text(args...), slog.String(ComponentKey, l.Component))
}

// Text returns the message formatted with args.
func (l *Line) Text(args ...any) string {
	if len(args) == 0 {
		return l.Format
	}
	return fmt.Sprintf(l.Format, args...)
}

// ActiveMQ's log lines, in the order of a node's life cycle.
var (
	UsingReplicated = line(slog.LevelInfo, BrokerService, "Using Persistence Adapter: Replicated LevelDB[%s, %s/%s]",
		"a cluster node starts; store directory, zkAddress, zkPath (including its leading slash)")
	UsingLocal = line(slog.LevelInfo, BrokerService, "Using Persistence Adapter: %s[%s]",
		"a standalone node starts; adapter, store directory")
	Starting = line(slog.LevelInfo, BrokerService, "Apache ActiveMQ %s (%s, %s) is starting",
		"the master opens its ports; version, broker name, broker id")
	Started = line(slog.LevelInfo, BrokerService, "Apache ActiveMQ %s (%s, %s) started",
		"the ports are open and clients are accepted")
	ShuttingDown = line(slog.LevelInfo, BrokerService, "Apache ActiveMQ %s (%s, %s) is shutting down",
		"the ports are about to close because of a stop or a demotion")
	Uptime = line(slog.LevelInfo, BrokerService, "Apache ActiveMQ %s (%s, %s) uptime %s",
		"the broker shuts down")
	Shutdown = line(slog.LevelInfo, BrokerService, "Apache ActiveMQ %s (%s, %s) is shutdown",
		"the ports are closed")

	ConnectorListening = line(slog.LevelInfo, activemq+"transport.TransportServerThreadSupport", "Listening for connections at: %s",
		"a port is open; its URI")
	ConnectorStarted = line(slog.LevelInfo, TransportConnector, "Connector %s started",
		"a connector accepts clients; its name")
	ConnectorStopped = line(slog.LevelInfo, TransportConnector, "Connector %s stopped",
		"a connector is closed; its name")

	JolokiaAvailable = line(slog.LevelInfo, activemq+"web.WebConsoleStarter", "ActiveMQ Jolokia REST API available at %s/api/jolokia/",
		"the console port is open; its URL")

	SessionExpired = line(slog.LevelWarn, ZKClient, "Expiration detected: trying to restart...",
		"the ZooKeeper session has expired")
	RecoveryEnter = line(slog.LevelInfo, ZKClient, "Entering recovery mode",
		"ZooKeeper could not be reached after an expired session")
	RecoveryTry = line(slog.LevelWarn, ZKClient, "Recovery mode: trying to reconnect to zookeeper [%d]",
		"each reconnection attempt; its number")
	RecoveryExit = line(slog.LevelInfo, ZKClient, "Exiting recovery mode.",
		"ZooKeeper is reachable again")

	NotEnoughForNew = line(slog.LevelInfo, MasterElector, "Not enough cluster members connected to elect a new master.",
		"no member of this cluster is present")
	TooMany = line(slog.LevelWarn, MasterElector, "Too many cluster members are connected.  Expected at most %d members but there are %d connected.",
		"there are more members than replicas; replicas, members")
	NotEnough = line(slog.LevelInfo, MasterElector, "Not enough cluster members connected to elect a master.",
		"there are fewer members than a quorum")
	NewElection = line(slog.LevelInfo, MasterElector, "Previously elected master is not online, staring new election",
		"the master is lost")
	NoPositions = line(slog.LevelInfo, MasterElector, "Not enough cluster members have reported their update positions yet.",
		"an election waits for the log positions of other members")
	Promoted = line(slog.LevelInfo, MasterElector, "Promoted to master",
		"this node has won the election")
	MasterStarted = line(slog.LevelInfo, MasterElector, "Master started: %s",
		"this node is the leader and slaves can attach; its replication address")
	Demoted = line(slog.LevelInfo, MasterElector, "Demoted to slave",
		"this node has stepped down as master")
	MasterStopped = line(slog.LevelInfo, MasterElector, "Master stopped",
		"the master's services have stopped")
	SlaveStarted = line(slog.LevelInfo, MasterElector, "Slave started",
		"this node follows a master")
	SlaveStopped = line(slog.LevelInfo, MasterElector, "Slave stopped",
		"this node has stopped following its master")

	SlaveConnected = line(slog.LevelInfo, MasterStore, "Slave has connected: %s",
		"a slave has begun to attach; its node id")
	SlaveCaughtUp = line(slog.LevelInfo, MasterStore, "Slave has now caught up: %s",
		"a slave has all entries that the master had when the slave connected; its node id")
	SlaveDisconnected = line(slog.LevelInfo, MasterStore, "Slave has disconnected: %s",
		"a slave's replication connection is closed; its node id")
	StoreWaiting = line(slog.LevelWarn, MasterStore, "Store update waiting on %d replica(s) to catch up to log position %d. %s",
		"every second while no write can be confirmed; missing replicas, position, numbers of attaching and attached slaves")
	SessionError = line(slog.LevelWarn, MasterStore, "Unexpected session error: %s",
		"a slave's replication connection failed with an error")

	Attaching = line(slog.LevelInfo, SlaveStore, "Attaching to master: %s",
		"a slave has found its master; the master's replication address")
	SkippingDownload = line(slog.LevelInfo, SlaveStore, "Slave skipping download of: log/%016x.log",
		"the slave already has a log file; its first position")
	Requested = line(slog.LevelInfo, SlaveStore, "Slave requested: %s",
		"the slave requests missing data; a snapshot file or a range of the log")
	Downloaded = line(slog.LevelInfo, SlaveStore, "Attaching... Downloaded %.2f/%.2f kb and %d/%d files",
		"after each download; kilobytes (1024 bytes), files")
	Attached = line(slog.LevelInfo, SlaveStore, "Attached",
		"the slave has all entries that the master had when the slave connected, and replicates new entries")
	SlaveSessionError = line(slog.LevelWarn, SlaveStore, "Unexpected session error: %s",
		"the replication connection to the master failed with an error")
	Purged = line(slog.LevelInfo, SlaveStore, "Purged: LevelDB[%s]",
		"the store was replaced by a snapshot; its directory")

	NetworkStarted = line(slog.LevelInfo, activemq+"network.NetworkConnector", "Network Connector DiscoveryNetworkConnector:%s:BrokerService[%s] started",
		"the master begins to connect to other brokers; name of the connector, broker name")
	NetworkStopped = line(slog.LevelInfo, activemq+"network.NetworkConnector", "Network Connector DiscoveryNetworkConnector:%s:BrokerService[%s] stopped",
		"the network connector stops because of a stop or a demotion")
	BridgeConnecting = line(slog.LevelInfo, activemq+"network.DiscoveryNetworkConnector", "Establishing network connection from vm://%s to %s",
		"the first attempt to reach a broker, and the first after a bridge failed; broker name, URL")
	BridgeUnreachable = line(slog.LevelWarn, activemq+"network.DiscoveryNetworkConnector", "Could not connect to remote URI: %s: %s",
		"an attempt failed for a different reason than the previous one; URL, reason")
	BridgeEstablished = line(slog.LevelInfo, Bridge, "Network connection between vm://%s and %s (%s) has been established.",
		"messages are forwarded; broker name, URL, name of the other broker")
	BridgeFailed = line(slog.LevelWarn, Bridge, "Network connection between vm://%s and %s shutdown due to a remote error: %s",
		"a bridge failed and will reconnect; broker name, URL, reason")
	BridgeFailedHere = line(slog.LevelInfo, Bridge, "Network connection between vm://%s and %s shutdown due to a local error: %s",
		"a bridge failed because of an error in this broker and will reconnect; broker name, URL, reason")
	BridgeStopped = line(slog.LevelInfo, Bridge, "%s bridge to %s stopped",
		"a bridge has stopped; broker name, name of the other broker")

	DeleteAllRefused = line(slog.LevelInfo, activemq+"leveldb.replicated.ElectingLevelDBStore",
		"You instructed the broker to delete all messages (on startup?). Cannot delete all messages from an ElectingLevelDBStore because we need to decide who the master is first",
		"the configuration sets deleteAllMessagesOnStartup")
	StoreStopped = line(slog.LevelInfo, LevelDBStore, "Stopped LevelDB[%s]",
		"the store is closed or its services have stopped; its directory")
)

var table []*Line

func line(level slog.Level, component, format, when string) *Line {
	l := &Line{Level: level, Component: component, Format: format, When: when}
	table = append(table, l)
	return l
}

// Lines returns all lines, for use in the manual.
func Lines() []*Line { return append([]*Line(nil), table...) }
