package config

import "strings"

// noObject is the reason for settings that pass Java objects to ActiveMQ.
const noObject = "it sets an internal ActiveMQ object, which Quorate does not have"

// internals lists, by path, the attributes and elements that wire ActiveMQ's internal objects
// together.
var internals = map[string]string{
	pathBroker: `adminView brokerContext brokerId brokerObjectName consumerSystemUsage destinationFactory destroyApplicationContextOnStop
		persistenceTaskRunnerFactory producerSystemUsage regionBroker schedulerDirectoryFile startException taskRunnerFactory vmConnectorURI`,
	pathUsage:                              `adapter executor jobSchedulerStore name parent sendFailIfNoSpaceExplicitySet tempStore`,
	pathUsage + "/memoryUsage/memoryUsage": `executor limiter name parent percentUsage percentUsageMinDelta pollingTime portion usage usagePortion`,
	pathUsage + "/storeUsage/storeUsage":   `executor limiter name parent percentUsage percentUsageMinDelta pollingTime store usagePortion`,
	pathUsage + "/tempUsage/tempUsage":     `executor limiter name parent percentUsage percentUsageMinDelta pollingTime store usagePortion`,
	pathConnector:                          `brokerInfo brokerService discoveryAgent publishedAddressPolicy server taskRunnerFactory`,
	pathReplicated:                         `brokerService scheduledThreadPoolExecutor usageManager`,
	pathLevelDB:                            `brokerService scheduledThreadPoolExecutor transactionIdTransformer usageManager`,
	pathKahaDB:                             `brokerService dataFileFactory scheduledThreadPoolExecutor transactionIdTransformer usageManager`,
	pathMultiKahaDB:                        `brokerName brokerService scheduledThreadPoolExecutor transactionStore usageManager`,
	pathRedeliveryPlugin:                   `adminConnectionContext next`,
	pathStamp:                              `adminConnectionContext next`,
	pathSeparator:                          `adminConnectionContext next`,
	pathRetained:                           `broker`,
	pathSlowDispatch:                       `brokerService`,
	pathSlowAck:                            `brokerService`,
	pathNetwork:                            `brokerService`,
	pathMirror:                             `brokerService`,

	pathDestinations + "/queue":                           `properties compositeDestinations`,
	pathDestinations + "/topic":                           `properties compositeDestinations DLQ`,
	pathShared + "/deadLetterQueue/queue":                 `properties compositeDestinations DLQ`,
	forwardParents[0] + "/queue":                          `properties compositeDestinations DLQ`,
	forwardParents[0] + "/topic":                          `properties compositeDestinations DLQ`,
	forwardParents[1] + "/queue":                          `properties compositeDestinations DLQ`,
	forwardParents[1] + "/topic":                          `properties compositeDestinations DLQ`,
	pathRecovery + "/" + recoverNothing:                   `broker`,
	pathRecovery + "/" + recoverCount:                     `broker`,
	pathRecovery + "/" + recoverBytes:                     `broker buffer`,
	pathRecovery + "/" + recoverTimed:                     `broker`,
	pathRecovery + "/lastImageSubscriptionRecoveryPolicy": `broker`,
}

// kahaTuning lists the kahaDB attributes that affect its implementation but not its guarantees.
const kahaTuning = `archiveCorruptedIndex brokerName checkpointInterval cleanupInterval cleanupOnStop compactAcksAfterNoGC compactAcksIgnoresStoreGrowth
	databaseLockedWaitDelay enableAckCompaction enableIndexDiskSyncs enableIndexPageCaching enableIndexRecoveryFile enableIndexWriteAsync
	enableSubscriptionStatistics failIfDatabaseIsLocked failoverProducersAuditDepth forceRecoverIndex indexCacheSize indexLFUEvictionFactor indexWriteBatchSize
	indexCompactionStrategy maxFreePageCompactionRatio minFreePageCompactionRatio
	journalMaxWriteBatchSize lockKeepAlivePeriod locker maxAsyncJobs maxFailoverProducersToTrack preallocationScope preallocationStrategy
	purgeRecoveredXATransactions purgeRecoveredXATransactionStrategy setForceRecoverIndex storeOpenWireVersion rewriteOnRedelivery stopOnError useIndexLFRUEviction useLock useLocker`

// multiKahaTuning lists the tuning attributes of mKahaDB.
const multiKahaTuning = `checkForCorruption journalCleanupInterval journalWriteBatchSize lockKeepAlivePeriod locker stopOnError useLock`

const kahaSetting = "it tunes KahaDB; Quorate's store has no such setting"

func internalRules(elements, attributes map[string]rule) {
	for path, names := range internals {
		for name := range strings.FieldsSeq(names) {
			if _, ok := elements[path+"/"+name]; !ok {
				elements[path+"/"+name] = ignored(noObject)
			}
			if _, ok := attributes[path+"@"+name]; !ok {
				attributes[path+"@"+name] = ignored(noObject)
			}
		}
	}
	for _, path := range under(networkLists, "/queue@DLQ", "/topic@DLQ", "/queue@properties", "/topic@properties") {
		attributes[path] = ignored(noObject)
	}
	for _, strategy := range []string{evictOldest, "oldestMessageWithLowestPriorityEvictionStrategy", "uniquePropertyMessageEvictionStrategy"} {
		for _, name := range []string{"evictExpiredMessagesHighWatermark", "expiryCheckEnabled"} {
			attributes[pathEviction+"/"+strategy+"@"+name] = ignored("expired messages are detected at dispatch")
		}
	}
	for name := range strings.FieldsSeq(kahaTuning) {
		attributes[pathKahaDB+"@"+name] = ignored(kahaSetting)
	}
	for name := range strings.FieldsSeq(multiKahaTuning) {
		attributes[pathMultiKahaDB+"@"+name] = ignored(kahaSetting)
	}
}
