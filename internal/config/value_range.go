package config

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// A rangeError refuses a well-formed number. nearest is the closest value that is allowed.
type rangeError struct {
	error
	nearest string
}

// outOfRange turns err into a rangeError if text is a whole number. lo and hi are in the unit of such a number.
func outOfRange(err error, text string, lo, hi int64) error {
	n, malformed := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if malformed != nil {
		return err
	}
	return rangeError{err, strconv.FormatInt(min(max(n, lo), hi), 10)}
}

// tuning lists the attributes and options for which ActiveMQ accepts any number, and whose nearest
// allowed value neither loses messages nor grants access.
var tuning = strings.Fields(`maxExpirePageSize expireMessagesPeriod queuePrefetch topicPrefetch durableTopicPrefetch queueBrowserPrefetch
	consumersBeforeDispatchStarts timeBeforeDispatchStarts maxSlowCount maxSlowDuration maxTimeSinceLastAck maximumSize recoverDuration
	replayDelay maximumRedeliveryDelay memoryLimit schedulePeriodForDestinationPurge maxPurgedDestinationsPerSweep prefetchSize consumerPriorityBase
	initialReconnectDelay maxReconnectDelay minConnectTime maxInactivityDuration maxInactivityDurationInitalDelay connectAttemptTimeout
	soWriteTimeout socketBufferSize idleTimeout defaultKeepAlive protocolDetectionTimeOut producerCredit activeMQSubscriptionPrefetch logSize journalMaxFileLength`)

// setFromFile is set for a value in the configuration file. A tuning value that is out of range does not prevent the start.
func (k *Key) setFromFile(t *target, text string) (note string, err error) {
	note, err = k.set(t, text)
	isTuning := func(path string) bool { return slices.Contains(tuning, path[strings.LastIndexAny(path, "@?.")+1:]) }
	if r, ok := errors.AsType[rangeError](err); ok && slices.ContainsFunc(k.XML, isTuning) {
		_, err = k.set(t, r.nearest)
		note = r.Error() + ", so " + r.nearest + " applies"
	}
	return note, err
}
