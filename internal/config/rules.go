package config

import (
	"maps"
	"slices"
	"strings"
)

// A rule gives the verdict on a known element or attribute. For an element, enter reads the
// content, unless enter is nil or leaf is set.
type rule struct {
	verdict Verdict
	reason  string
	unless  []string // values with which a refused attribute restricts nothing, and is ignored
	leaf    bool     // attributes and children are not examined
	silent  bool     // enter adds the finding for the element itself
	enter   func(l *loader, e *element, path string)
}

func honoured(enter func(l *loader, e *element, path string)) rule {
	return rule{verdict: Honoured, enter: enter}
}
func ignored(reason string) rule { return rule{verdict: Ignored, reason: reason, leaf: true} }
func refused(reason string) rule { return rule{verdict: Refused, reason: reason, leaf: true} }

const (
	notYet              = "not supported by this version"
	noStandby           = "the store directory is always locked, and a second process does not wait for the lock: for a standby, use replicatedLevelDB with a separate directory for each node"
	noJMX               = "there is no JMX port, and Jolokia serves all MBeans to the console's users: restrict them in jolokia-access.xml"
	unsupportedSecurity = "this security setting is not supported, and ignoring it would leave the broker unprotected"
	noTransactionCount  = "this limit is not supported: --transaction-limit limits the size of a transaction"
	noDatabase          = "database stores are not supported: use replicatedLevelDB for a cluster, or kahaDB for a single node"
	noStatistic         = "there is no such statistic"
	indexTuning         = "it tunes the index of LevelDB or KahaDB, which Quorate does not use"
)

// elements holds the rules for all known elements, by path.
var elements map[string]rule

func init() { // avoids an initialization cycle: the enter functions refer to the table
	elements = map[string]rule{
		pathBroker: honoured((*loader).broker),

		pathAdapters:   honoured((*loader).persistence),
		pathReplicated: honoured((*loader).adapter),
		pathLevelDB:    {verdict: Mapped, reason: "a single node with Quorate's store; LevelDB files are not read", enter: (*loader).adapter},
		pathKahaDB:     {verdict: Mapped, reason: "a single node with Quorate's store; KahaDB files are not read", enter: (*loader).adapter},
		pathAdapters + "/memoryPersistenceAdapter": {verdict: Mapped, leaf: true, reason: "a single node with Quorate's store; messages survive a restart"},
		pathMultiKahaDB: {verdict: Mapped, reason: "a single node with one Quorate store for all destinations; KahaDB files are not read", enter: (*loader).adapter},
		pathMultiKahaDB + "/filteredPersistenceAdapters": ignored("all destinations share one store, and storeUsage limits their total"),
		pathMultiKahaDB + "/locker":                      ignored(noStandby),
		pathAdapters + "/amqPersistenceAdapter":          {verdict: Mapped, leaf: true, reason: "a single node with Quorate's store in the data directory; ActiveMQ's files are not read"},
		pathAdapters + "/kahaPersistenceAdapter":         {verdict: Mapped, leaf: true, reason: "a single node with Quorate's store in the data directory; ActiveMQ's files are not read"},
		pathAdapters + "/jdbcPersistenceAdapter":         refused(noDatabase),
		pathAdapters + "/journaledJDBC":                  refused(noDatabase),
		pathAdapters + "/jdbc":                           refused(noDatabase),
		pathReplicated + "/locker":                       ignored("the replicated log elects the master; there is no lock"),
		pathLevelDB + "/locker":                          ignored(noStandby),
		pathKahaDB + "/locker":                           ignored(noStandby),

		pathConnectors: honoured((*loader).attributesAndChildren),
		pathConnector:  {silent: true, enter: (*loader).connector},

		"broker/systemUsage":                   honoured((*loader).attributesAndChildren),
		pathUsage:                              honoured((*loader).attributesAndChildren),
		pathUsage + "/memoryUsage":             honoured((*loader).attributesAndChildren),
		pathUsage + "/memoryUsage/memoryUsage": honoured((*loader).attributesAndChildren),
		pathUsage + "/storeUsage":              honoured((*loader).attributesAndChildren),
		pathUsage + "/storeUsage/storeUsage":   honoured((*loader).attributesAndChildren),
		pathUsage + "/tempUsage":               honoured((*loader).attributesAndChildren),
		pathUsage + "/tempUsage/tempUsage":     honoured((*loader).attributesAndChildren),
		pathUsage + "/jobSchedulerUsage":       ignored("scheduled messages are kept in the store and count as storeUsage"),

		"broker/managementContext":          ignored(noJMX),
		"broker/shutdownHooks":              ignored("Java beans cannot be loaded; a stop is graceful without them"),
		"broker/proxyConnectors":            ignored(notYet),
		"broker/services":                   ignored("Java beans cannot be loaded"),
		"broker/ioExceptionHandler":         ignored("a node with a failed disk leaves the cluster automatically"),
		"broker/plugins":                    honoured((*loader).attributesAndChildren),
		"broker/persistenceFactory":         honoured((*loader).persistenceFactory),
		"broker/persistenceFactories":       refused("unknown stores cannot be loaded; use a persistenceAdapter"),
		"broker/messageAuthorizationPolicy": refused(unsupportedSecurity),
		"broker/tempDataStore":              ignored("non-persistent messages spill into the store's directory"),
		"broker/jobSchedulerStore":          ignored("scheduled messages are kept in the replicated store"),
		"broker/dataDirectoryFile":          refused("ignoring it would change the location of the store: use the dataDirectory attribute"),

		"broker/plugins/traceBrokerPathPlugin":      ignored(notYet),
		"broker/plugins/loggingBrokerPlugin":        ignored(notYet),
		"broker/plugins/openTelemetryPlugin":        ignored(notYet),
		pathReload:                                  group(),
		"broker/plugins/connectionDotFilePlugin":    ignored(notYet),
		"broker/plugins/destinationDotFilePlugin":   ignored(notYet),
		"broker/plugins/camelRoutesBrokerPlugin":    ignored("Java routes cannot be loaded"),
		"broker/plugins/destinationsPlugin":         ignored("destinations are kept in the store"),
		"broker/plugins/multicastTraceBrokerPlugin": ignored(notYet),
		"broker/plugins/udpTraceBrokerPlugin":       ignored(notYet),
		"broker/plugins/bean":                       refused("Java plugins cannot be loaded, and this plugin may be a security setting"),
		"broker/plugins/ref":                        refused("the referenced bean is not defined, and it may be a security setting"),

		pathConnector + "/messageAuthorizationPolicy": refused(unsupportedSecurity),
		pathConnector + "/sslContext":                 refused("not supported, and the port would trust other certificates: use the broker's <sslContext>"),
	}
	maps.Copy(elements, messagingElements())
	maps.Copy(attributes, messagingAttributes)
	maps.Copy(elements, accessElements())
	maps.Copy(attributes, accessAttributes)
	maps.Copy(elements, sslElements())
	maps.Copy(attributes, sslAttributes)
	maps.Copy(elements, networkElements())
	maps.Copy(attributes, networkAttributes)
	connectorRules(attributes)
	addressListRules(elements, attributes)
	internalRules(elements, attributes)
	lossRules(elements, attributes)
}

// attributes holds the rules for the known attributes and connector options that are not keys.
var attributes = map[string]rule{
	pathBroker + "@persistent":                             ignored("persistent messages are always stored"),
	pathBroker + "@deleteAllMessagesOnStartup":             ignored("a restart never deletes messages; to start empty, stop the node and remove its store"),
	pathBroker + "@useJmx":                                 ignored(noJMX),
	pathBroker + "@schedulerDirectory":                     ignored("scheduled messages are kept in the replicated store"),
	pathBroker + "@useShutdownHook":                        ignored("a signal always stops the node gracefully"),
	pathBroker + "@start":                                  ignored("the node always starts"),
	pathBroker + "@startAsync":                             ignored("the node always starts"),
	pathBroker + "@restartAllowed":                         ignored("a master becomes a slave without a restart"),
	pathBroker + "@keepDurableSubsActive":                  ignored("durable subscriptions are always kept"),
	pathBroker + "@dedicatedTaskRunner":                    ignored("Quorate has no configurable threads"),
	pathBroker + "@virtualThreadTaskRunner":                ignored("Quorate has no configurable threads"),
	pathBroker + "@monitorConnectionSplits":                mapped("network connectors always connect in the background"),
	pathBroker + "@networkConnectorStartAsync":             ignored("network connectors always connect in the background"),
	pathBroker + "@waitForSlave":                           ignored("a master always waits for a quorum"),
	pathBroker + "@shutdownOnSlaveFailure":                 ignored("a master runs as long as it has a quorum"),
	pathBroker + "@shutdownOnMasterFailure":                ignored("a slave always takes over when the master fails"),
	pathBroker + "@passiveSlave":                           ignored("a slave always takes over when the master fails"),
	pathBroker + "@splitSystemUsageForProducersConsumers":  ignored("producers and consumers share the limits"),
	pathBroker + "@allowTempAutoCreationOnSend":            ignored("a send to a temporary destination that does not exist fails with an error; after a failover it first waits for the destination"),
	pathBroker + "@useTempMirroredQueues":                  ignored(notYet),
	pathBroker + "@systemExitOnShutdown":                   ignored("the process always exits when the node stops"),
	pathBroker + "@tmpDataDirectory":                       ignored("non-persistent messages spill into the store's directory"),
	pathBroker + "@cacheTempDestinations":                  ignored("temporary destinations are always kept in the master's memory"),
	pathBroker + "@enableStatistics":                       ignored("statistics are always kept"),
	pathBroker + "@maxUncommittedCount":                    ignored(noTransactionCount),
	pathBroker + "@maxOpenTransactions":                    ignored(noTransactionCount),
	pathBroker + "@maxOpenLocalTransactionsPerConnection":  ignored(noTransactionCount),
	pathBroker + "@adjustUsageLimits":                      ignored("the limits apply as configured"),
	pathBroker + "@diskUsageCheckRegrowThreshold":          ignored("the limits apply as configured"),
	pathBroker + "@schedulePeriodForDiskUsageCheck":        ignored("the limits apply as configured"),
	pathBroker + "@mbeanInvocationTimeout":                 ignored(noJMX),
	pathBroker + "@populateUserNameInMBeans":               ignored(noJMX),
	pathBroker + "@persistenceThreadPriority":              ignored("Quorate has no thread priorities"),
	pathBroker + "@taskRunnerPriority":                     ignored("Quorate has no thread priorities"),
	pathBroker + "@rollbackOnlyOnAsyncException":           ignored("a transaction with a failed operation always fails at commit"),
	pathBroker + "@storeOpenWireVersion":                   ignored("the store has its own format"),
	pathBroker + "@supportFailOver":                        ignored("a slave always takes over when the master fails"),
	pathBroker + "@waitForSlaveTimeout":                    ignored("a master always waits for a quorum"),
	pathBroker + "@systemExitOnShutdownExitCode":           ignored("the exit code is 0 after a graceful stop"),
	pathBroker + "@useAuthenticatedPrincipalForJMSXUserID": ignored("populateJMSXUserID always uses the authenticated user name"),
	pathBroker + "@useLocalHostBrokerName":                 ignored("brokerName is the same on all nodes"),
	pathBroker + "@brokerId":                               ignored("each node keeps its own identity in its store"),
	pathBroker + "@destroyApplicationContextOnStop":        ignored("there are no Java beans to destroy"),
	pathBroker + "@useLoggingForShutdownErrors":            ignored("errors are always logged"),

	pathBroker + "@connectionTakeoverTimeout":                    ignored("the broker itself closes the previous connection of a client that reconnects"),
	pathBroker + "@invalidTransactionIdStatisticEnabled":         ignored(noStatistic),
	pathBroker + "@invalidXATransactionOwnerIdStatisticEnabled":  ignored(noStatistic),
	pathBroker + "@openTransactionLimitExceededStatisticEnabled": ignored(noStatistic),

	pathReplicated + "@failoverProducersAuditDepth": ignored("duplicate detection always tracks 2048 messages per producer, on every node"),
	pathReplicated + "@maxFailoverProducersToTrack": ignored("duplicate detection tracks a fixed number of producers, the same on every node"),
	pathReplicated + "@verifyChecksums":             ignored("checksums are always verified"),
	pathReplicated + "@paranoidChecks":              ignored("checksums are always verified"),
	pathReplicated + "@logCompression":              ignored("the log is not compressed"),
	pathReplicated + "@flushDelay":                  ignored("flushes are not delayed; writes that arrive during a flush are part of the next flush"),
	pathReplicated + "@asyncBufferSize":             ignored("a write is never confirmed before it is flushed"),
	pathReplicated + "@monitorStats":                ignored("see quorate status"),
	pathReplicated + "@brokerName":                  ignored("brokerName on <broker> applies"),
	pathReplicated + "@locker":                      ignored("the replicated log elects the master; there is no lock"),
	pathReplicated + "@useLock":                     ignored("the replicated log elects the master; there is no lock"),
	pathReplicated + "@lockKeepAlivePeriod":         ignored("the replicated log elects the master; there is no lock"),
	pathReplicated + "@stopOnError":                 ignored("a node with a failed disk leaves the cluster automatically"),
	pathReplicated + "@scheduledThreadPoolExecutor": ignored("Java beans cannot be loaded"),
	pathReplicated + "@usageManager":                ignored("ActiveMQ sets this internally; it is not a file setting"),
	pathReplicated + "@brokerService":               ignored("ActiveMQ sets this internally; it is not a file setting"),
	pathReplicated + "@readThreads":                 ignored("it has no effect in ActiveMQ either"),
	pathReplicated + "@indexFactory":                ignored(indexTuning),
	pathReplicated + "@indexMaxOpenFiles":           ignored(indexTuning),
	pathReplicated + "@indexBlockRestartInterval":   ignored(indexTuning),
	pathReplicated + "@indexWriteBufferSize":        ignored(indexTuning),
	pathReplicated + "@indexBlockSize":              ignored(indexTuning),
	pathReplicated + "@indexCacheSize":              ignored(indexTuning + "; use cacheSize for Quorate's index cache"),
	pathReplicated + "@indexCompression":            ignored(indexTuning),

	pathLevelDB + "@sync":                     ignored("a persistent message is always flushed before it is confirmed"),
	pathLevelDB + "@logDirectory":             ignored("the log is in the store's directory"),
	pathLevelDB + "@autoCompactionRatio":      ignored(indexTuning),
	pathLevelDB + "@transactionIdTransformer": ignored("Java beans cannot be loaded"),

	pathKahaDB + "@enableJournalDiskSyncs":           ignored("a persistent message is always flushed before it is confirmed"),
	pathKahaDB + "@journalDiskSyncStrategy":          ignored("a persistent message is always flushed before it is confirmed"),
	pathKahaDB + "@journalDiskSyncInterval":          ignored("a persistent message is always flushed before it is confirmed"),
	pathKahaDB + "@concurrentStoreAndDispatchQueues": ignored("a message is always dispatched after it is durable"),
	pathKahaDB + "@concurrentStoreAndDispatchTopics": ignored("a message is always dispatched after it is durable"),
	pathKahaDB + "@ignoreMissingJournalfiles":        ignored("corruption is reported, never skipped"),
	pathKahaDB + "@checkForCorruptJournalFiles":      ignored("checksums are always verified"),
	pathKahaDB + "@checksumJournalFiles":             ignored("checksums are always verified"),
	pathKahaDB + "@indexDirectory":                   ignored("the index is in the store's directory"),
	pathKahaDB + "@archiveDataLogs":                  ignored(notYet),
	pathKahaDB + "@directoryArchive":                 ignored(notYet),

	pathUsage + "/storeUsage/storeUsage@total":  ignored("the disk size is read from the operating system"),
	pathUsage + "/tempUsage/tempUsage@total":    ignored("the disk size is read from the operating system"),
	pathUsage + "/memoryUsage/memoryUsage@name": ignored("the name is only used by JMX, which Quorate does not have"),
	pathUsage + "/storeUsage/storeUsage@name":   ignored("the name is only used by JMX, which Quorate does not have"),
	pathUsage + "/tempUsage/tempUsage@name":     ignored("the name is only used by JMX, which Quorate does not have"),
	pathUsage + "@checkLimitsLogLevel":          ignored(notYet),
}

// knownUnder returns the known names under a path. The separator selects attributes ("@"), child
// elements ("/") or connector options ("?").
func knownUnder(path, separator string) []string {
	var names []string
	add := func(p string) {
		rest, ok := strings.CutPrefix(p, path+separator)
		if ok && rest != "" && !strings.ContainsAny(rest, "/@?*") {
			names = append(names, rest)
		}
	}
	for p := range elements {
		add(p)
	}
	for p := range byXML {
		add(p)
	}
	for p := range attributes {
		add(p)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
