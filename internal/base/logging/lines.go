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

// ActiveMQ's log lines, in the order of a node's life cycle. Each comment says when the line is logged.
var (
	// A cluster node starts. Arguments: store directory, zkAddress, zkPath (including its leading slash).
	UsingReplicated = &Line{slog.LevelInfo, BrokerService, "Using Persistence Adapter: Replicated LevelDB[%s, %s/%s]"}
	// A standalone node starts. Arguments: adapter, store directory.
	UsingLocal = &Line{slog.LevelInfo, BrokerService, "Using Persistence Adapter: %s[%s]"}
	// The master opens its ports. Arguments: version, broker name, broker id.
	Starting = &Line{slog.LevelInfo, BrokerService, "Apache ActiveMQ %s (%s, %s) is starting"}
	// The ports are open and clients are accepted.
	Started = &Line{slog.LevelInfo, BrokerService, "Apache ActiveMQ %s (%s, %s) started"}
	// The ports are about to close because of a stop or a demotion.
	ShuttingDown = &Line{slog.LevelInfo, BrokerService, "Apache ActiveMQ %s (%s, %s) is shutting down"}
	// The broker shuts down.
	Uptime = &Line{slog.LevelInfo, BrokerService, "Apache ActiveMQ %s (%s, %s) uptime %s"}
	// The ports are closed.
	Shutdown = &Line{slog.LevelInfo, BrokerService, "Apache ActiveMQ %s (%s, %s) is shutdown"}

	// A port is open. Arguments: its URI.
	ConnectorListening = &Line{slog.LevelInfo, activemq + "transport.TransportServerThreadSupport", "Listening for connections at: %s"}
	// A connector accepts clients. Arguments: its name.
	ConnectorStarted = &Line{slog.LevelInfo, TransportConnector, "Connector %s started"}
	// A connector is closed. Arguments: its name.
	ConnectorStopped = &Line{slog.LevelInfo, TransportConnector, "Connector %s stopped"}

	// The console port is open. Arguments: its URL.
	JolokiaAvailable = &Line{slog.LevelInfo, activemq + "web.WebConsoleStarter", "ActiveMQ Jolokia REST API available at %s/api/jolokia/"}

	// The ZooKeeper session has expired.
	SessionExpired = &Line{slog.LevelWarn, ZKClient, "Expiration detected: trying to restart..."}
	// ZooKeeper could not be reached after an expired session.
	RecoveryEnter = &Line{slog.LevelInfo, ZKClient, "Entering recovery mode"}
	// Each reconnection attempt. Arguments: its number.
	RecoveryTry = &Line{slog.LevelWarn, ZKClient, "Recovery mode: trying to reconnect to zookeeper [%d]"}
	// ZooKeeper is reachable again.
	RecoveryExit = &Line{slog.LevelInfo, ZKClient, "Exiting recovery mode."}

	// There are more members than replicas. Arguments: replicas, members.
	TooMany = &Line{slog.LevelWarn, MasterElector, "Too many cluster members are connected.  Expected at most %d members but there are %d connected."}
	// There are fewer members than a quorum.
	NotEnough = &Line{slog.LevelInfo, MasterElector, "Not enough cluster members connected to elect a master."}
	// The master is lost.
	NewElection = &Line{slog.LevelInfo, MasterElector, "Previously elected master is not online, staring new election"}
	// An election waits for the log positions of other members.
	NoPositions = &Line{slog.LevelInfo, MasterElector, "Not enough cluster members have reported their update positions yet."}
	// This node has won the election.
	Promoted = &Line{slog.LevelInfo, MasterElector, "Promoted to master"}
	// This node is the leader and slaves can attach. Arguments: its replication address.
	MasterStarted = &Line{slog.LevelInfo, MasterElector, "Master started: %s"}
	// This node has stepped down as master.
	Demoted = &Line{slog.LevelInfo, MasterElector, "Demoted to slave"}
	// The master's services have stopped.
	MasterStopped = &Line{slog.LevelInfo, MasterElector, "Master stopped"}
	// This node follows a master.
	SlaveStarted = &Line{slog.LevelInfo, MasterElector, "Slave started"}
	// This node has stopped following its master.
	SlaveStopped = &Line{slog.LevelInfo, MasterElector, "Slave stopped"}

	// The master begins to connect to other brokers. Arguments: name of the connector, broker name.
	NetworkStarted = &Line{slog.LevelInfo, activemq + "network.NetworkConnector", "Network Connector DiscoveryNetworkConnector:%s:BrokerService[%s] started"}
	// The network connector stops because of a stop or a demotion.
	NetworkStopped = &Line{slog.LevelInfo, activemq + "network.NetworkConnector", "Network Connector DiscoveryNetworkConnector:%s:BrokerService[%s] stopped"}
	// The first attempt to reach a broker, and the first after a bridge failed. Arguments: broker name, URL.
	BridgeConnecting = &Line{slog.LevelInfo, activemq + "network.DiscoveryNetworkConnector", "Establishing network connection from vm://%s to %s"}
	// An attempt failed for a different reason than the previous one. Arguments: URL, reason.
	BridgeUnreachable = &Line{slog.LevelWarn, activemq + "network.DiscoveryNetworkConnector", "Could not connect to remote URI: %s: %s"}
	// Messages are forwarded. Arguments: broker name, URL, name of the other broker.
	BridgeEstablished = &Line{slog.LevelInfo, Bridge, "Network connection between vm://%s and %s (%s) has been established."}
	// A bridge failed and will reconnect. Arguments: broker name, URL, reason.
	BridgeFailed = &Line{slog.LevelWarn, Bridge, "Network connection between vm://%s and %s shutdown due to a remote error: %s"}
	// A bridge failed because of an error in this broker and will reconnect. Arguments: broker name, URL, reason.
	BridgeFailedHere = &Line{slog.LevelInfo, Bridge, "Network connection between vm://%s and %s shutdown due to a local error: %s"}
	// A bridge has stopped. Arguments: broker name, name of the other broker.
	BridgeStopped = &Line{slog.LevelInfo, Bridge, "%s bridge to %s stopped"}

	// The store is closed or its services have stopped. Arguments: its directory.
	StoreStopped = &Line{slog.LevelInfo, LevelDBStore, "Stopped LevelDB[%s]"}
)
