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

const (
	kib = 1 << 10
	mib = 1 << 20
	gib = 1 << 30
	tib = 1 << 40
)

// keys is the table of all keys. A key without a flag and a variable can be set only in the file.
// Scoped keys exist once for each connector, policy and so on.
var keys = slices.Concat(nodeKeys, clientsKeys, preferredKeys, reloadKeys, standbyKeys, connectorKeys, connectorProxyKeys, addressListKeys, amqpKeys, connectorSSLKeys, sslKeys, networkKeys, consoleKeys, consoleProxyKeys, usageKeys, quotaKeys, accessKeys, ldapKeys, messagingKeys, selectorCacheKeys, statisticsKeys, policyKeys, headerInterceptorKeys, redeliveryKeys, routingKeys, logKeys)

var nodeKeys = []Key{
	{Name: "broker.name", Flag: "broker-name", Env: "QUORATE_BROKER_NAME", XML: []string{pathBroker + "@brokerName"},
		Type: "text", Default: "localhost", set: setBrokerName,
		Doc: "Name of the broker, the same on every node of a cluster. With ZooKeeper, nodes with different names form different clusters, even if they share a `zkPath`."},
	{Name: "broker.data", Flag: "data", Env: "QUORATE_DATA", XML: []string{pathBroker + "@dataDirectory"},
		Type: "path", Without: "`ACTIVEMQ_DATA`; otherwise `data` in `ACTIVEMQ_BASE` or next to the file's `conf` directory; otherwise `data`", set: path(func(t *target) *string { return &t.cfg.DataDir }),
		Doc: "Data directory of the node. It contains the store, the PID file, the management socket and the log of a background node. The file refers to it as `${activemq.data}`. Two nodes must not share a data directory."},
	{Name: "broker.memory", Flag: "memory", Env: "QUORATE_MEMORY",
		Type: "size", Without: "`GOMEMLIMIT`; otherwise `-Xmx` in `ACTIVEMQ_OPTS`, or [a half to two thirds](../production.md#memory) of the memory limit of the container or service, whichever is less; otherwise 320 mb",
		set: size(func(t *target) *int64 { return &t.cfg.MemoryLimit }, 64*mib, tib),
		Doc: "Soft memory limit of the process. The limit is passed to the Go runtime, and `percentOfJvmHeap` is a percentage of it. Below 320 mb, the defaults of most other memory sizes shrink in proportion; `quorate config check --all` prints them. `GOMEMLIMIT` accepts only units such as `512MiB`."},
	{Name: "broker.socket", Flag: "socket", Env: "QUORATE_SOCKET",
		Type: "path", Without: "`quorate.sock` in the data directory", set: path(func(t *target) *string { return &t.cfg.AdminSocket }),
		Doc: "Unix socket for `quorate status`, `stop` and `cluster`. Only the user that runs the node can open it."},
	{Name: "broker.pidfile", Flag: "pid-file", Env: "QUORATE_PIDFILE",
		Type: "path", Without: "`quorate.pid` in the data directory", set: path(func(t *target) *string { return &t.cfg.PIDFile }),
		Doc: "File that holds the process id while the node runs. With an `activemq.xml`, the id is also written to `ACTIVEMQ_PIDFILE`, or by default to `activemq.pid` in the data directory."},
	{Name: "broker.stopTimeout", Flag: "stop-timeout", Env: "QUORATE_STOP_TIMEOUT",
		Type: "duration", Default: "30s", set: duration(func(t *target) *time.Duration { return &t.cfg.StopTimeout }, 0, time.Hour),
		Doc: "Time limit for a graceful stop. A graceful stop transfers leadership, disconnects the clients, and waits for a lagging node that the quorum needs. After this time, the process exits anyway."},

	{Name: "store.directory", Flag: "store", Env: "QUORATE_STORE",
		XML:  []string{pathReplicated + "@directory", pathLevelDB + "@directory", pathKahaDB + "@directory", pathMultiKahaDB + "@directory"},
		Type: "path", Without: "`store` in the data directory", set: path(func(t *target) *string { return &t.cfg.Store.Dir }),
		Doc: "Directory of the durable store. LevelDB or KahaDB files in this directory are neither read nor changed."},
	{Name: "store.replicas", Flag: "replicas", Env: "QUORATE_REPLICAS", XML: []string{pathReplicated + "@replicas"},
		Type: "number", Without: "the length of `peers`; 3 with ZooKeeper; 1 otherwise",
		set: integer(func(t *target) *int { return &t.cfg.Store.Replicas }, 1, 15),
		Doc: "Number of nodes in the cluster, the same on every node. A quorum of `replicas/2+1` nodes must be running. Use an odd number: four nodes tolerate no more failures than three."},
	{Name: "store.zkAddress", Flag: "zk", Env: "QUORATE_ZK", XML: []string{pathReplicated + "@zkAddress"},
		Type: "list of addresses", Without: "`127.0.0.1:2181` in a `replicatedLevelDB` without `peers`",
		set: setZKAddress,
		Doc: "ZooKeeper servers, as a comma-separated list of `host:port`. A path after the last server, as in `zk1:2181,zk2:2181/mq`, is prepended to `zkPath`."},
	{Name: "store.zkPath", Flag: "zk-path", Env: "QUORATE_ZK_PATH", XML: []string{pathReplicated + "@zkPath"},
		Type: "text", Default: "/default", set: setZKPath,
		Doc: "ZooKeeper path of the cluster, the same on every node. ActiveMQ brokers and Quorate nodes must not share a path."},
	{Name: "store.zkPassword", Env: "QUORATE_ZK_PASSWORD", XML: []string{pathReplicated + "@zkPassword"}, Secret: true,
		Type: "text", Without: "none: every ZooKeeper client can write", set: text(func(t *target) *string { return &t.cfg.Store.ZK.Password }),
		Doc: "Password of the ZooKeeper user `fabric`. If it is set, only clients with this password can write under `zkPath`."},
	{Name: "store.zkSessionTimeout", Flag: "zk-session-timeout", Env: "QUORATE_ZK_SESSION_TIMEOUT",
		XML:  []string{pathReplicated + "@zkSessionTimeout", pathReplicated + "@zkSessionTmeout"},
		Type: "duration", Default: "2s", set: duration(func(t *target) *time.Duration { return &t.cfg.Store.ZK.SessionTimeout }, 100*time.Millisecond, 10*time.Minute),
		Doc: "Requested ZooKeeper session timeout. ZooKeeper raises it to at least twice its `tickTime`. A failover does not wait for this timeout. The spelling `zkSessionTmeout` of ActiveMQ 5.10 and earlier is also accepted."},
	{Name: "store.zkSecure", Flag: "zk-secure", Env: "QUORATE_ZK_SECURE", XML: []string{pathReplicated + "@zkSecure"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Store.ZK.Secure }),
		Doc: "Whether to connect to ZooKeeper with TLS. `zkAddress` must then name the TLS ports (`secureClientPort`). `-Dzookeeper.client.secure=true` in `ACTIVEMQ_OPTS` has the same effect. " +
			"The certificates come from `-Dzookeeper.ssl.keyStore.location`, `-Dzookeeper.ssl.trustStore.location` and related properties, or otherwise from the [`<sslContext>`](#tls)."},
	{Name: "store.peers", Flag: "peers", Env: "QUORATE_PEERS", XML: []string{pathReplicated + "@peers"},
		Type: "list of addresses", Without: "the cluster uses ZooKeeper",
		set: addresses(func(t *target) *[]string { return &t.cfg.Store.Peers }, "61619"),
		Doc: "Replication addresses of all nodes, including this node. The list must be the same on every node. It is the alternative to `zkAddress`. Quorate only."},
	{Name: "store.self", Flag: "self", Env: "QUORATE_SELF", XML: []string{pathReplicated + "@self"},
		Type: "address", Without: "the entry of `peers` that matches `bind`, `hostname` or an address of this machine, or else whose name resolves to such an address",
		set: address(func(t *target) *string { return &t.cfg.Store.Self }, "61619"),
		Doc: "This node's entry in `peers`."},
	{Name: "store.bind", Flag: "bind", Env: "QUORATE_BIND", XML: []string{pathReplicated + "@bind"},
		Type: "address", Without: "this node's entry in `peers`; otherwise `tcp://0.0.0.0:61619`",
		set: setReplicationBind,
		Doc: "Listen address for replication connections. Port 0 selects a free port and publishes it in ZooKeeper. Every node keeps this port open, not only the master. " +
			"Replication is always encrypted. With `ssl://host:port`, the nodes must also present certificates from the [`<sslContext>`](#tls). See [access.md](../access.md#certificates-between-nodes)."},
	{Name: "store.plainLinks", Flag: "plain-links", Env: "QUORATE_PLAIN_LINKS", XML: []string{pathReplicated + "@plainLinks"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Store.PlainLinks }),
		Doc: "Whether a node with `bind=\"ssl://…\"` also replicates with members that have no valid certificate. Such links are encrypted with the nodes' keys. Use this setting while you introduce or remove certificates one node at a time. Quorate only."},
	{Name: "store.certificateName", Flag: "certificate-name", Env: "QUORATE_CERTIFICATE_NAME", XML: []string{pathReplicated + "@certificateName"},
		Type: "text", Without: "the advertised host of each node", set: setCertificateName,
		Doc: "Host name that the certificate of every node must contain. Quorate only."},
	{Name: "store.hostname", Flag: "hostname", Env: "QUORATE_HOSTNAME", XML: []string{pathReplicated + "@hostname"},
		Type: "text", Without: "the host in `bind`, unless it is a wildcard address; otherwise the machine's name", set: setHostname,
		Doc: "Host name or address at which the other nodes reach this node."},
	{Name: "store.connectUrl", Flag: "connect-url", Env: "QUORATE_CONNECT_URL", XML: []string{pathReplicated + "@connectUrl"},
		Type: "address", Without: "`hostname` and the port of `bind`",
		set: address(func(t *target) *string { return &t.cfg.Store.ConnectURL }, "61619"),
		Doc: "Address and port at which the other nodes reach this node. Set it if there is address translation (NAT) between the nodes."},
	{Name: "store.weight", Flag: "weight", Env: "QUORATE_WEIGHT", XML: []string{pathReplicated + "@weight"},
		Type: "number", Default: "1", set: integer(func(t *target) *int { return &t.cfg.Store.Weight }, 0, math.MaxInt32),
		Doc: "Election priority of this node. Among nodes that are equally up to date, the node with the highest weight becomes master."},
	{Name: "store.securityToken", Env: "QUORATE_SECURITY_TOKEN", XML: []string{pathReplicated + "@securityToken"}, Secret: true,
		Type: "text", Without: "none: a new node needs `quorate cluster approve`", set: text(func(t *target) *string { return &t.cfg.Store.SecurityToken }),
		Doc: "Shared secret, the same on every node. A node that has it joins the cluster without an approval, and a node that lacks it is refused. The secret is never sent over the network."},
	{Name: "store.container", Flag: "container", Env: "QUORATE_CONTAINER", XML: []string{pathReplicated + "@container"},
		Type: "text", Without: "none", set: text(func(t *target) *string { return &t.cfg.Store.Container }),
		Doc: "Free text that is published in the node's ZooKeeper entry."},
	{Name: "store.sync", Flag: "sync", Env: "QUORATE_SYNC", XML: []string{pathReplicated + "@sync"},
		Type: "list of words", Default: guaranteed, set: setSync,
		Doc: "Durability required before a message is confirmed. Quorate always uses `quorum_disk`: a majority of the nodes, including the master, has flushed the message to disk. " +
			"`local_mem`, `local_disk`, `remote_mem`, `remote_disk` and `quorum_mem` are accepted and mapped to `quorum_disk`. The node logs this at startup."},
	{Name: "store.replaceAfter", Flag: "replace-after", Env: "QUORATE_REPLACE_AFTER", XML: []string{pathReplicated + "@replaceAfter"},
		Type: "duration", Default: "0s", set: duration(func(t *target) *time.Duration { return &t.cfg.Store.ReplaceAfter }, 0, 10000*time.Hour),
		Doc: "How long a member must be down before a spare node replaces it automatically. With 0, members are replaced only by command. Quorate only."},
	{Name: "store.segmentSize", Flag: "segment-size", Env: "QUORATE_SEGMENT_SIZE",
		XML:  []string{pathReplicated + "@logSize", pathLevelDB + "@logSize", pathKahaDB + "@journalMaxFileLength", pathMultiKahaDB + "@journalMaxFileLength"},
		Type: "size", Default: "64 mb", set: size(func(t *target) *int64 { return &t.cfg.Store.SegmentSize }, mib, gib),
		Doc: "Size of one segment file of the replicated log. The default is smaller on disks below 4 GB."},
	{Name: "store.logLimit", Flag: "log-limit", Env: "QUORATE_LOG_LIMIT", XML: []string{pathReplicated + "@logLimit"},
		Type: "size", Default: "256 mb", set: size(func(t *target) *int64 { return &t.cfg.Store.LogLimit }, 16*mib, tib),
		Doc: "Amount of replicated log kept for slaves that fall behind. A slave that has missed more receives a snapshot. The default is smaller on disks below 4 GB. Quorate only."},
	{Name: "store.cacheSize", Flag: "cache-size", Env: "QUORATE_CACHE_SIZE", XML: []string{pathReplicated + "@cacheSize"},
		Type: "size", Default: "16 mb", set: size(func(t *target) *int64 { return &t.cfg.Store.CacheSize }, mib, tib),
		Doc: "Size of the block cache of the index. Quorate only."},
	{Name: "store.generationSize", Flag: "generation-size", Env: "QUORATE_GENERATION_SIZE", XML: []string{pathReplicated + "@generationSize"},
		Type: "size", Default: "48 mb", set: size(func(t *target) *int64 { return &t.cfg.Store.GenerationSize }, mib, tib),
		Doc: "Amount of log after which the pending messages are written to the index. A message that is consumed before then is never written to the index. A higher value speeds up bursts of large messages, but lengthens restarts and the pauses under sustained load. The default is smaller on disks below 4 GB. Quorate only."},
	{Name: "store.retainedLogSize", Flag: "retained-log-size", Env: "QUORATE_RETAINED_LOG_SIZE", XML: []string{pathReplicated + "@retainedLogSize"},
		Type: "size", Default: "8 gb", set: size(func(t *target) *int64 { return &t.cfg.Store.RetainedLogSize }, 0, tib),
		Doc: "Disk space for [retained log segments](../installation.md#disks). During a burst of messages, the store leaves their bodies in the log's segment files instead of writing them again to the index. " +
			"The limit never exceeds an eighth of `usage.store` or of the free disk space. With 0, no segments are retained. Quorate only."},
}

var usageKeys = []Key{
	{Name: "usage.memory", Flag: "memory-usage", Env: "QUORATE_MEMORY_USAGE", XML: []string{pathUsage + "/memoryUsage/memoryUsage@limit", pathUsage + "/memoryUsage@limit"},
		Type: "size", Default: "64 mb",
		set: unlimited(func(t *target) *int64 { return &t.cfg.Usage.Memory }, mib, tib, "a quarter of broker.memory"),
		Doc: "Memory for pending messages. Further messages are kept on disk. This limit does not block persistent sends."},
	{Name: "usage.memoryPercent", XML: []string{pathUsage + "/memoryUsage/memoryUsage@percentOfJvmHeap", pathUsage + "/memoryUsage@percentOfJvmHeap"},
		Type: "percent", Without: "`limit` applies", set: setMemoryPercent,
		Doc: "`usage.memory` as a percentage of `broker.memory`. The result is capped at 25 percent, because the store and the connections need the rest."},
	{Name: "usage.store", Flag: "store-usage", Env: "QUORATE_STORE_USAGE", XML: []string{pathUsage + "/storeUsage/storeUsage@limit", pathUsage + "/storeUsage@limit"},
		Type: "size", Default: "100 gb",
		set: unlimited(func(t *target) *int64 { return &t.cfg.Usage.Store }, mib, math.MaxInt64, "the whole disk"),
		Doc: "Disk space for pending persistent messages. When the store is full, producers are blocked (see `sendFailIfNoSpace`). If the disks of the cluster have less free space, the free space is the limit."},
	{Name: "usage.storePercent", XML: []string{pathUsage + "/storeUsage/storeUsage@percentLimit", pathUsage + "/storeUsage@percentLimit"},
		Type: "percent", Without: "`limit` applies", set: setStorePercent,
		Doc: "`usage.store` as a percentage of the disk that holds the store."},
	{Name: "usage.temp", Flag: "temp-usage", Env: "QUORATE_TEMP_USAGE", XML: []string{pathUsage + "/tempUsage/tempUsage@limit", pathUsage + "/tempUsage@limit"},
		Type: "size", Default: "50 gb",
		set: unlimited(func(t *target) *int64 { return &t.cfg.Usage.Temp }, mib, math.MaxInt64, "the whole disk"),
		Doc: "Disk space for non-persistent messages that do not fit in memory. The limit never exceeds the free space."},
	{Name: "usage.tempPercent", XML: []string{pathUsage + "/tempUsage/tempUsage@percentLimit", pathUsage + "/tempUsage@percentLimit"},
		Type: "percent", Without: "`limit` applies", set: setTempPercent,
		Doc: "`usage.temp` as a percentage of the disk that holds the store."},
	{Name: "usage.transactionLimit", Flag: "transaction-limit", Env: "QUORATE_TRANSACTION_LIMIT", XML: []string{pathUsage + "@transactionLimit"},
		Type: "size", Default: "128 mb", set: size(func(t *target) *int64 { return &t.cfg.Usage.Transaction }, mib, 256*mib),
		Doc: "Maximum size of a transaction, including its messages and acknowledgements. A transaction is held in memory until it commits. Quorate only."},
	{Name: "usage.handoverLimit", Flag: "handover-limit", Env: "QUORATE_HANDOVER_LIMIT", XML: []string{pathUsage + "@handoverLimit"},
		Type: "size", Default: "64 mb", set: size(func(t *target) *int64 { return &t.cfg.Usage.Handover }, 0, gib),
		Doc: "Maximum size of the non-persistent messages that a planned transfer passes to the next master. A transfer that would exceed the limit is refused. A forced transfer or a stop of the node discards and reports the excess. Messages that arrive during a transfer can exceed the limit. The messages travel through the log while no client is served, and both masters need about twice this much memory. Quorate only."},
	{Name: "usage.binTime", Flag: "bin-time", Env: "QUORATE_BIN_TIME", XML: []string{pathUsage + "@binTime"},
		Type: "duration", Default: "24h", set: duration(func(t *target) *time.Duration { return &t.cfg.Usage.BinTime }, 0, 10000*time.Hour),
		Doc: "How long purged, removed or deleted messages and queues stay in the bin. An operator can restore them during this time. 0 disables the bin. Quorate only."},
	{Name: "usage.binLimit", Flag: "bin-limit", Env: "QUORATE_BIN_LIMIT", XML: []string{pathUsage + "@binLimit"},
		Type: "size", Without: "a tenth of `usage.store`", set: size(func(t *target) *int64 { return &t.cfg.Usage.BinLimit }, mib, math.MaxInt64),
		Doc: "Disk space for the bin, in addition to `usage.store`. At the limit, the oldest entries are removed first. A deletion that would displace an entry of the last hour is refused. When the disk fills up, all entries are removed. Quorate only."},
	{Name: "usage.history", Flag: "history", Env: "QUORATE_HISTORY", XML: []string{pathUsage + "@history"},
		Type: "duration", Default: "24h", set: duration(func(t *target) *time.Duration { return &t.cfg.Usage.History }, 0, 10000*time.Hour),
		Doc: "How long a persistent message can be listed, replayed and traced after it was consumed. 0 disables the history, and removes its files at the next start. Quorate only."},
	{Name: "usage.historyLimit", Flag: "history-limit", Env: "QUORATE_HISTORY_LIMIT", XML: []string{pathUsage + "@historyLimit"},
		Type: "size", Without: "a twentieth of the disk", set: size(func(t *target) *int64 { return &t.cfg.Usage.HistoryLimit }, mib, math.MaxInt64),
		Doc: "Disk space for the history on each node, in addition to `usage.store`. At the limit, and before a full disk blocks producers, the oldest part is removed. Quorate only."},
	{Name: "usage.traceLimit", Flag: "trace-limit", Env: "QUORATE_TRACE_LIMIT", XML: []string{pathUsage + "@traceLimit"},
		Type: "size", Default: "8 mb", set: size(func(t *target) *int64 { return &t.cfg.Usage.TraceLimit }, 0, 4096*mib),
		Doc: "Memory on each node for the deliveries and non-persistent messages that `quorate message trace` shows. One megabyte holds about 32,000 events. With 0, the trace shows no events. Quorate only."},
	{Name: "usage.sendFailIfNoSpace", XML: []string{pathUsage + "@sendFailIfNoSpace"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.cfg.Usage.FailIfNoSpace }),
		Doc: "Whether a send fails immediately when there is no space, instead of blocking the producer."},
	{Name: "usage.sendFailIfNoSpaceAfterTimeout", XML: []string{pathUsage + "@sendFailIfNoSpaceAfterTimeout"},
		Type: "duration", Default: "0", set: setNoSpaceWait,
		Doc: "How long a send may be blocked before it fails. With 0, an application waits until there is space, and an HTTP request, an operator's request or a bridge is refused after 10 seconds. Any other value applies to all sends, so the broker then discards a message whose sender expects no answer."},
}

var logKeys = []Key{
	{Name: "log.format", Flag: "log-format", Env: "QUORATE_LOG_FORMAT",
		Type: "text or json", Default: "text", set: words(func(t *target) *string { return &t.cfg.Log.Format }, "text", "json"),
		Doc: "Format of the log. `text` is ActiveMQ's pattern, `date | LEVEL | message | component | thread`. `json` writes one object per line."},
	{Name: "log.level", Flag: "log-level", Env: "QUORATE_LOG_LEVEL", XML: []string{pathBroker + "@logLevel"},
		Type: "debug, info, warn or error", Default: "info", set: words(func(t *target) *string { return &t.cfg.Log.Level }, "debug", "info", "warn", "error"),
		Doc: "Lowest level that is logged. A [reload](../reloading.md) applies a changed attribute. The attribute is Quorate only."},
	{Name: "log.file", Flag: "log-file", Env: "QUORATE_LOG_FILE",
		Type: "path", Without: "standard output; for a background node, `activemq.log` in the data directory, or `quorate.log` without an `activemq.xml`", set: path(func(t *target) *string { return &t.cfg.Log.File }),
		Doc: "File that the log is appended to."},
	{Name: "log.auditFile", Flag: "audit-file", Env: "QUORATE_AUDIT_FILE",
		Type: "path", Without: "`audit.log` in the data directory", set: path(func(t *target) *string { return &t.cfg.Audit.File }),
		Doc: "File for the audit log. It has one line of JSON for each login, each refused login and each change by an operator. Five rotated files are kept in the same directory."},
	{Name: "log.auditSize", Flag: "audit-size", Env: "QUORATE_AUDIT_SIZE",
		Type: "size", Default: "16 mb", set: size(func(t *target) *int64 { return &t.cfg.Audit.Size }, 64*kib, tib),
		Doc: "Size at which the audit log is rotated."},
}

func setBrokerName(t *target, s string) (string, error) {
	s = strings.TrimSpace(s)
	if s == "" || len(s) > 255 || strings.ContainsAny(s, "\r\n\x00/") {
		return "", fmt.Errorf("%q is not a broker name: expected 1 to 255 characters without a slash or line break", s)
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
	return guaranteed + " is always used: a message is confirmed only after a majority has flushed it to disk", nil
}
