package config

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Element paths that several keys share.
const (
	pathBroker      = "broker"
	pathAdapters    = "broker/persistenceAdapter"
	pathReplicated  = pathAdapters + "/replicatedLevelDB"
	pathLevelDB     = pathAdapters + "/levelDB"
	pathKahaDB      = pathAdapters + "/kahaDB"
	pathMultiKahaDB = pathAdapters + "/mKahaDB"
	pathConnectors  = "broker/transportConnectors"
	pathConnector   = pathConnectors + "/transportConnector"
	pathUsage       = "broker/systemUsage/systemUsage"
)

// first is the first released version.
const version01 = "0.1"

// next is the version after first.
const version02 = "0.2"

// third is the version that is being made.
const version03 = "0.3"

const (
	kib = 1 << 10
	mib = 1 << 20
	gib = 1 << 30
	tib = 1 << 40
)

// keys is the one table. A key that names no flag and no variable stands in the
// file only; those of scoped exist once for each connector, policy and so on.
var keys = slices.Concat(nodeKeys, standbyKeys, connectorKeys, connectorProxyKeys, amqpKeys, connectorSSLKeys, sslKeys, networkKeys, consoleKeys, consoleProxyKeys, usageKeys, quotaKeys, accessKeys, ldapKeys, messagingKeys, selectorCacheKeys, statisticsKeys, policyKeys, headerInterceptorKeys, redeliveryKeys, routingKeys, logKeys)

var nodeKeys = []Key{
	{Name: "broker.name", Flag: "broker-name", Env: "QUORATE_BROKER_NAME", XML: []string{pathBroker + "@brokerName"},
		Type: "text", Default: "localhost", Since: version01, set: setBrokerName,
		Doc: "Name of the broker, the same on every node of a cluster: nodes of different names that share a `zkPath` are different clusters."},
	{Name: "broker.data", Flag: "data", Env: "QUORATE_DATA", XML: []string{pathBroker + "@dataDirectory"},
		Type: "path", Without: "`ACTIVEMQ_DATA`, else `data` in `ACTIVEMQ_BASE` or beside the file's `conf`, else `data`", Since: version01, set: path(func(t *target) *string { return &t.cfg.DataDir }),
		Doc: "Directory of everything that a node keeps: store, process id, management socket, log of a daemon. It is `${activemq.data}` in the file. Two nodes must not share one."},
	{Name: "broker.memory", Flag: "memory", Env: "QUORATE_MEMORY",
		Type: "size", Without: "`GOMEMLIMIT`, else `-Xmx` of `ACTIVEMQ_OPTS`, less in a container or service that may not have so much, else 320 mb", Since: version01,
		set: size(func(t *target) *int64 { return &t.cfg.MemoryLimit }, 64*mib, tib),
		Doc: "Memory that the process should keep below, and what `percentOfJvmHeap` is a percentage of. It is a soft limit, handed to the Go runtime. `GOMEMLIMIT` knows units as in `512MiB` only."},
	{Name: "broker.socket", Flag: "socket", Env: "QUORATE_SOCKET",
		Type: "path", Without: "`quorate.sock` in the data directory", Since: version01, set: path(func(t *target) *string { return &t.cfg.AdminSocket }),
		Doc: "Unix socket that `quorate status`, `stop` and `cluster` talk to. Only the user that runs the node can open it."},
	{Name: "broker.pidfile", Flag: "pid-file", Env: "QUORATE_PIDFILE",
		Type: "path", Without: "`quorate.pid` in the data directory", Since: version01, set: path(func(t *target) *string { return &t.cfg.PIDFile }),
		Doc: "File that holds the process id while a node runs. With an `activemq.xml` the id is also in `ACTIVEMQ_PIDFILE`, else in `activemq.pid` in the data directory."},
	{Name: "broker.stopTimeout", Flag: "stop-timeout", Env: "QUORATE_STOP_TIMEOUT",
		Type: "duration", Default: "30s", Since: version01, set: duration(func(t *target) *time.Duration { return &t.cfg.StopTimeout }, 0, time.Hour),
		Doc: "How long a graceful stop (hand-over to a slave, clients let go) may take before the process ends all the same."},

	{Name: "store.directory", Flag: "store", Env: "QUORATE_STORE",
		XML:  []string{pathReplicated + "@directory", pathLevelDB + "@directory", pathKahaDB + "@directory", pathMultiKahaDB + "@directory"},
		Type: "path", Without: "`store` in the data directory", Since: version01, set: path(func(t *target) *string { return &t.cfg.Store.Dir }),
		Doc: "Directory of the durable store. Files of LevelDB or KahaDB in it are left alone; they are not read."},
	{Name: "store.replicas", Flag: "replicas", Env: "QUORATE_REPLICAS", XML: []string{pathReplicated + "@replicas"},
		Type: "number", Without: "the length of `peers`; 3 with ZooKeeper; 1 otherwise", Since: version01,
		set: integer(func(t *target) *int { return &t.cfg.Store.Replicas }, 1, 15),
		Doc: "Number of nodes in the cluster, the same on every node. `replicas/2+1` of them have to be there. An odd number: a fourth node does not survive more failures than three do."},
	{Name: "store.zkAddress", Flag: "zk", Env: "QUORATE_ZK", XML: []string{pathReplicated + "@zkAddress"},
		Type: "list of addresses", Without: "`127.0.0.1:2181` in a `replicatedLevelDB` without `peers`", Since: version01,
		set: setZKAddress,
		Doc: "The ZooKeeper ensemble that the nodes meet at: `host:port`, separated by commas. A path behind the last one, as in `zk1:2181,zk2:2181/mq`, comes before `zkPath`."},
	{Name: "store.zkPath", Flag: "zk-path", Env: "QUORATE_ZK_PATH", XML: []string{pathReplicated + "@zkPath"},
		Type: "text", Default: "/default", Since: version01, set: setZKPath,
		Doc: "Node of ZooKeeper's tree under which the cluster meets, the same on every node. ActiveMQ brokers and ours must not share one."},
	{Name: "store.zkPassword", Env: "QUORATE_ZK_PASSWORD", XML: []string{pathReplicated + "@zkPassword"}, Secret: true,
		Type: "text", Without: "none: everybody who reaches ZooKeeper can write", Since: version01, set: text(func(t *target) *string { return &t.cfg.Store.ZK.Password }),
		Doc: "Password of the ZooKeeper user `fabric`. With one, only its holder can write under `zkPath`."},
	{Name: "store.zkSessionTimeout", Flag: "zk-session-timeout", Env: "QUORATE_ZK_SESSION_TIMEOUT",
		XML:  []string{pathReplicated + "@zkSessionTimeout", pathReplicated + "@zkSessionTmeout"},
		Type: "duration", Default: "2s", Since: version01, set: duration(func(t *target) *time.Duration { return &t.cfg.Store.ZK.SessionTimeout }, 100*time.Millisecond, 10*time.Minute),
		Doc: "Session timeout asked of ZooKeeper, which raises it to twice its `tickTime`. A failover does not wait for it. `zkSessionTmeout`, as it was spelt up to ActiveMQ 5.10, is the same."},
	{Name: "store.zkSecure", Flag: "zk-secure", Env: "QUORATE_ZK_SECURE", XML: []string{pathReplicated + "@zkSecure"},
		Type: "true or false", Default: "false", Since: version02, set: boolean(func(t *target) *bool { return &t.cfg.Store.ZK.Secure }),
		Doc: "Whether `zkAddress` names ports of ZooKeeper that speak TLS (`secureClientPort`). `-Dzookeeper.client.secure=true` of `ACTIVEMQ_OPTS` is the same. " +
			"The certificates are those of `-Dzookeeper.ssl.keyStore.location`, `-Dzookeeper.ssl.trustStore.location` and so on, else those of the [`<sslContext>`](#tls)."},
	{Name: "store.peers", Flag: "peers", Env: "QUORATE_PEERS", XML: []string{pathReplicated + "@peers"},
		Type: "list of addresses", Without: "a cluster meets at ZooKeeper", Since: version01,
		set: addresses(func(t *target) *[]string { return &t.cfg.Store.Peers }, "61619"),
		Doc: "The replication address of every node, this one included, the same list on every node; instead of `zkAddress`. Ours, not ActiveMQ's."},
	{Name: "store.self", Flag: "self", Env: "QUORATE_SELF", XML: []string{pathReplicated + "@self"},
		Type: "address", Without: "the entry of `peers` that matches `bind`, `hostname` or an address of this machine", Since: version01,
		set: address(func(t *target) *string { return &t.cfg.Store.Self }, "61619"),
		Doc: "Which entry of `peers` this node is."},
	{Name: "store.bind", Flag: "bind", Env: "QUORATE_BIND", XML: []string{pathReplicated + "@bind"},
		Type: "address", Without: "this node's entry of `peers`; else `tcp://0.0.0.0:61619`", Since: version01,
		set: setReplicationBind,
		Doc: "Where replication links are accepted. Port 0 takes a free one and publishes it in ZooKeeper. All nodes have it open at all times, not only the master. " +
			"`ssl://host:port` encrypts the links, with the certificates of the [`<sslContext>`](#tls): see [operations.md](operations.md#tls-between-nodes)."},
	{Name: "store.plainLinks", Flag: "plain-links", Env: "QUORATE_PLAIN_LINKS", XML: []string{pathReplicated + "@plainLinks"},
		Type: "true or false", Default: "false", Since: version02, set: boolean(func(t *target) *bool { return &t.cfg.Store.PlainLinks }),
		Doc: "Whether a node with `bind=\"ssl://…\"` also links to nodes that have no TLS yet. It is for the time in which a cluster gets TLS node by node. Ours, not ActiveMQ's."},
	{Name: "store.certificateName", Flag: "certificate-name", Env: "QUORATE_CERTIFICATE_NAME", XML: []string{pathReplicated + "@certificateName"},
		Type: "text", Without: "the host at which the other nodes reach a node", Since: version02, set: setCertificateName,
		Doc: "The host name that the certificate of every node has to have. Ours, not ActiveMQ's."},
	{Name: "store.hostname", Flag: "hostname", Env: "QUORATE_HOSTNAME", XML: []string{pathReplicated + "@hostname"},
		Type: "text", Without: "the host in `bind` if it is one, else the machine's name", Since: version01, set: setHostname,
		Doc: "Host name or address under which the other nodes reach this one."},
	{Name: "store.connectUrl", Flag: "connect-url", Env: "QUORATE_CONNECT_URL", XML: []string{pathReplicated + "@connectUrl"},
		Type: "address", Without: "`hostname` and the port of `bind`", Since: version01,
		set: address(func(t *target) *string { return &t.cfg.Store.ConnectURL }, "61619"),
		Doc: "The whole address under which the other nodes reach this one, where address translation stands between them."},
	{Name: "store.weight", Flag: "weight", Env: "QUORATE_WEIGHT", XML: []string{pathReplicated + "@weight"},
		Type: "number", Default: "1", Since: version01, set: integer(func(t *target) *int { return &t.cfg.Store.Weight }, 0, math.MaxInt32),
		Doc: "Preference among nodes that are equally recent: the higher one becomes master."},
	{Name: "store.securityToken", Env: "QUORATE_SECURITY_TOKEN", XML: []string{pathReplicated + "@securityToken"}, Secret: true,
		Type: "text", Without: "none: whoever reaches `bind` can take part", Since: version01, set: text(func(t *target) *string { return &t.cfg.Store.SecurityToken }),
		Doc: "Secret that both ends of a replication link prove to know, the same on every node. It is never sent."},
	{Name: "store.container", Flag: "container", Env: "QUORATE_CONTAINER", XML: []string{pathReplicated + "@container"},
		Type: "text", Without: "none", Since: version01, set: text(func(t *target) *string { return &t.cfg.Store.Container }),
		Doc: "Free text that is published in ZooKeeper with the node."},
	{Name: "store.sync", Flag: "sync", Env: "QUORATE_SYNC", XML: []string{pathReplicated + "@sync"},
		Type: "list of words", Default: guaranteed, Since: version01, set: setSync,
		Doc: "When a message is confirmed. Whatever is written, `quorum_disk` is given: more than half of the nodes, the master among them, have flushed it to disk. " +
			"`local_mem`, `local_disk`, `remote_mem`, `remote_disk` and `quorum_mem` are accepted, mapped up to it, and the log says so at start."},
	{Name: "store.replaceAfter", Flag: "replace-after", Env: "QUORATE_REPLACE_AFTER", XML: []string{pathReplicated + "@replaceAfter"},
		Type: "duration", Default: "0s", Since: version01, set: duration(func(t *target) *time.Duration { return &t.cfg.Store.ReplaceAfter }, 0, 10000*time.Hour),
		Doc: "How long a node must have been gone before a surplus one takes its seat by itself. 0: never, only by command. Ours, not ActiveMQ's."},
	{Name: "store.segmentSize", Flag: "segment-size", Env: "QUORATE_SEGMENT_SIZE",
		XML:  []string{pathReplicated + "@logSize", pathLevelDB + "@logSize", pathKahaDB + "@journalMaxFileLength", pathMultiKahaDB + "@journalMaxFileLength"},
		Type: "size", Default: "64 mb", Since: version01, set: size(func(t *target) *int64 { return &t.cfg.Store.SegmentSize }, mib, gib),
		Doc: "Size at which a file of the log is closed and the next one begun. Less on a disk of less than 4 GB, unless it is given."},
	{Name: "store.logLimit", Flag: "log-limit", Env: "QUORATE_LOG_LIMIT", XML: []string{pathReplicated + "@logLimit"},
		Type: "size", Default: "256 mb", Since: version01, set: size(func(t *target) *int64 { return &t.cfg.Store.LogLimit }, 16*mib, tib),
		Doc: "How much log is kept for slaves that were away; one that missed more gets a snapshot. Less on a disk of less than 4 GB, unless it is given. Ours, not ActiveMQ's."},
	{Name: "store.cacheSize", Flag: "cache-size", Env: "QUORATE_CACHE_SIZE", XML: []string{pathReplicated + "@cacheSize"},
		Type: "size", Default: "16 mb", Since: version01, set: size(func(t *target) *int64 { return &t.cfg.Store.CacheSize }, mib, tib),
		Doc: "Memory for blocks of the index. Ours, not ActiveMQ's."},
	{Name: "store.generationSize", Flag: "generation-size", Env: "QUORATE_GENERATION_SIZE", XML: []string{pathReplicated + "@generationSize"},
		Type: "size", Default: "48 mb", Since: version01, set: size(func(t *target) *int64 { return &t.cfg.Store.GenerationSize }, mib, tib),
		Doc: "Memory for recent operations before they are written to the index. A message consumed within it never touches the index. Less on a disk of less than 4 GB, unless it is given. Ours, not ActiveMQ's."},
}

var usageKeys = []Key{
	{Name: "usage.memory", Flag: "memory-usage", Env: "QUORATE_MEMORY_USAGE", XML: []string{pathUsage + "/memoryUsage/memoryUsage@limit", pathUsage + "/memoryUsage@limit"},
		Type: "size", Default: "64 mb", Since: version01,
		set: unlimited(func(t *target) *int64 { return &t.cfg.Usage.Memory }, mib, tib, "a quarter of broker.memory"),
		Doc: "Memory for messages that wait for dispatch. Beyond it they wait on disk; persistent sends are not held up by it."},
	{Name: "usage.memoryPercent", XML: []string{pathUsage + "/memoryUsage/memoryUsage@percentOfJvmHeap", pathUsage + "/memoryUsage@percentOfJvmHeap"},
		Type: "percent", Since: version01, Without: "`limit` holds", set: setMemoryPercent,
		Doc: "The same as a percentage of `broker.memory`. At most a quarter of that is taken: the rest is for the store and the connections."},
	{Name: "usage.store", Flag: "store-usage", Env: "QUORATE_STORE_USAGE", XML: []string{pathUsage + "/storeUsage/storeUsage@limit", pathUsage + "/storeUsage@limit"},
		Type: "size", Default: "100 gb", Since: version01,
		set: unlimited(func(t *target) *int64 { return &t.cfg.Usage.Store }, mib, math.MaxInt64, "the whole disk"),
		Doc: "Disk for pending persistent messages. A full store holds up senders, and refuses them as `sendFailIfNoSpace` says. Where the disks of the cluster have less room, that room is the limit."},
	{Name: "usage.storePercent", XML: []string{pathUsage + "/storeUsage/storeUsage@percentLimit", pathUsage + "/storeUsage@percentLimit"},
		Type: "percent", Since: version01, Without: "`limit` holds", set: setStorePercent,
		Doc: "The same as a percentage of the disk that the store is on."},
	{Name: "usage.temp", Flag: "temp-usage", Env: "QUORATE_TEMP_USAGE", XML: []string{pathUsage + "/tempUsage/tempUsage@limit", pathUsage + "/tempUsage@limit"},
		Type: "size", Default: "50 gb", Since: version01,
		set: unlimited(func(t *target) *int64 { return &t.cfg.Usage.Temp }, mib, math.MaxInt64, "the whole disk"),
		Doc: "Disk for non-persistent messages that did not fit into memory. It is never more than there is room for."},
	{Name: "usage.tempPercent", XML: []string{pathUsage + "/tempUsage/tempUsage@percentLimit", pathUsage + "/tempUsage@percentLimit"},
		Type: "percent", Since: version01, Without: "`limit` holds", set: setTempPercent,
		Doc: "The same as a percentage of the disk that the store is on."},
	{Name: "usage.transactionLimit", Flag: "transaction-limit", Env: "QUORATE_TRANSACTION_LIMIT", XML: []string{pathUsage + "@transactionLimit"},
		Type: "size", Default: "128 mb", Since: version01, set: size(func(t *target) *int64 { return &t.cfg.Usage.Transaction }, mib, 256*mib),
		Doc: "Largest transaction, with its messages and acknowledgements. It is in memory until it is committed, and so are all open ones, which have as much together. Ours, not ActiveMQ's."},
	{Name: "usage.binTime", Flag: "bin-time", Env: "QUORATE_BIN_TIME", XML: []string{pathUsage + "@binTime"},
		Type: "duration", Default: "24h", Since: version02, set: duration(func(t *target) *time.Duration { return &t.cfg.Usage.BinTime }, 0, 10000*time.Hour),
		Doc: "How long messages and queues can be brought back that an operator has purged, removed or deleted. 0: not at all. Ours, not ActiveMQ's."},
	{Name: "usage.binLimit", Flag: "bin-limit", Env: "QUORATE_BIN_LIMIT", XML: []string{pathUsage + "@binLimit"},
		Type: "size", Without: "a tenth of `usage.store`", Since: version02, set: size(func(t *target) *int64 { return &t.cfg.Usage.BinLimit }, mib, math.MaxInt64),
		Doc: "Disk for them, beside `usage.store`. The oldest go first, and all of them when the disk gets full. Ours, not ActiveMQ's."},
	{Name: "usage.traceLimit", Flag: "trace-limit", Env: "QUORATE_TRACE_LIMIT", XML: []string{pathUsage + "@traceLimit"},
		Type: "size", Default: "8 mb", Since: version03, set: size(func(t *target) *int64 { return &t.cfg.Usage.TraceLimit }, 0, 4096*mib),
		Doc: "Memory of the master for the history that `quorate message trace` shows. One megabyte holds about 32,000 events. 0 disables the history. Quorate only."},
	{Name: "usage.sendFailIfNoSpace", XML: []string{pathUsage + "@sendFailIfNoSpace"},
		Type: "true or false", Default: "false", Since: version01, set: boolean(func(t *target) *bool { return &t.cfg.Usage.FailIfNoSpace }),
		Doc: "Refuse a send at once when there is no space, instead of holding up the sender."},
	{Name: "usage.sendFailIfNoSpaceAfterTimeout", XML: []string{pathUsage + "@sendFailIfNoSpaceAfterTimeout"},
		Type: "duration", Default: "10s", Since: version01, set: setNoSpaceWait,
		Doc: "Refuse a send that has been held up for this long. Nobody is held up for ever: 0, which means that in ActiveMQ, is the default."},
}

var logKeys = []Key{
	{Name: "log.format", Flag: "log-format", Env: "QUORATE_LOG_FORMAT",
		Type: "text or json", Default: "text", Since: version01, set: words(func(t *target) *string { return &t.cfg.Log.Format }, "text", "json"),
		Doc: "`text` is ActiveMQ's pattern, `date | LEVEL | message | component | thread`; `json` is an object a line."},
	{Name: "log.level", Flag: "log-level", Env: "QUORATE_LOG_LEVEL",
		Type: "debug, info, warn or error", Default: "info", Since: version01, set: words(func(t *target) *string { return &t.cfg.Log.Level }, "debug", "info", "warn", "error"),
		Doc: "Least level that is logged."},
	{Name: "log.file", Flag: "log-file", Env: "QUORATE_LOG_FILE",
		Type: "path", Without: "standard output; of a node in the background `activemq.log` in the data directory, or `quorate.log` without an `activemq.xml`", Since: version01, set: path(func(t *target) *string { return &t.cfg.Log.File }),
		Doc: "File that the log is appended to."},
	{Name: "log.auditFile", Flag: "audit-file", Env: "QUORATE_AUDIT_FILE",
		Type: "path", Without: "`audit.log` in the data directory", Since: version02, set: path(func(t *target) *string { return &t.cfg.Audit.File }),
		Doc: "File that has a line of JSON for each login, each refused login and each change by an operator. Five full ones are kept beside it."},
	{Name: "log.auditSize", Flag: "audit-size", Env: "QUORATE_AUDIT_SIZE",
		Type: "size", Default: "16 mb", Since: version02, set: size(func(t *target) *int64 { return &t.cfg.Audit.Size }, 64*kib, tib),
		Doc: "How large such a file becomes."},
}

func setBrokerName(t *target, s string) (string, error) {
	s = strings.TrimSpace(s)
	if s == "" || len(s) > 255 || strings.ContainsAny(s, "\r\n\x00/") {
		return "", fmt.Errorf("%q is not a broker name: want 1 to 255 characters without a slash or line break", s)
	}
	t.cfg.BrokerName = s
	return "", nil
}

func setSync(t *target, s string) (string, error) {
	list, err := parseSync(s)
	if err != nil {
		return "", err
	}
	t.cfg.Store.Sync = list
	if strings.Join(list, ",") == guaranteed {
		return "", nil
	}
	return guaranteed + " is given: a message is confirmed when a majority has flushed it to disk, never earlier", nil
}
