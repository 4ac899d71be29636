package broker

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/storage/store"
)

// ActiveMQ's names of destinations with a special meaning, or the beginnings of such names.
const (
	AdvisoryPrefix = "ActiveMQ.Advisory."
	JobDestination = "ActiveMQ.Scheduler.Management"

	StatisticsPrefix       = "ActiveMQ.Statistics."
	DestinationStatistics  = StatisticsPrefix + "Destination"
	BrokerStatistics       = StatisticsPrefix + "Broker"
	SubscriptionStatistics = StatisticsPrefix + "Subscription"
)

// PropScheduled begins the names of the properties that schedule a message.
const PropScheduled = "AMQ_SCHEDULED_"

// PropRetain is ActiveMQ's property that requests the retention of a message.
const PropRetain = "ActiveMQ.Retain"

// CheckName returns an error if d is not a valid destination.
func CheckName(op string, d message.Destination) error {
	switch {
	case d.Name == "":
		return Errorf(KindInvalidDestination, op, "the destination name is empty")
	case d.Kind < message.Queue || d.Kind > message.TempTopic:
		return Errorf(KindInvalidDestination, op, "%s is neither a queue nor a topic", d)
	case len(d.Name) > store.MaxName:
		return Errorf(KindInvalidDestination, op, "the destination name has %d bytes, and the limit is %d", len(d.Name), store.MaxName)
	case d.Kind.IsTemp() && wildcard.IsPattern(d.Name):
		return Errorf(KindInvalidDestination, op, "%s: the name of a temporary destination must not contain wildcards", d)
	}
	return nil
}

// IsAdvisory reports whether d is an advisory topic, or a list of only such topics.
func IsAdvisory(d message.Destination) bool {
	if d.Kind != message.Topic || !strings.HasPrefix(d.Name, AdvisoryPrefix) {
		return false
	}
	if !d.Composite() {
		return true
	}
	all, _ := d.Split() // an invalid list is refused elsewhere
	return !slices.ContainsFunc(all, func(one message.Destination) bool {
		return one.Kind != message.Topic || !strings.HasPrefix(one.Name, AdvisoryPrefix)
	})
}

// IsRequest reports whether a broker may execute the messages to d as scheduler or statistics requests.
func IsRequest(d message.Destination) bool {
	hasPrefix := func(prefix string) bool { return hasPrefixFold(d.Name, prefix) }
	return slices.ContainsFunc([]string{JobDestination, DestinationStatistics, BrokerStatistics, SubscriptionStatistics}, hasPrefix)
}

// MigrationClient is the client id of package migrate, and the broker id with which it asks for the durable subscriptions.
const MigrationClient = "quorate-migrate"

// MigrationConnPrefix begins the connection ids of package migrate. Only a user who may write to
// access.MigrationQueue can connect with it.
const MigrationConnPrefix = "ID:quorate-migrate-"

// OnlyTemporary reports whether d is a temporary destination, or a list of them.
func OnlyTemporary(d message.Destination) bool {
	return d.HasKind(message.TempQueue, message.TempTopic) && !d.HasKind(message.Queue, message.Topic)
}

// JoinWithDots replaces the separators in a name with dots.
func JoinWithDots(name, separators string) string {
	var parts []string
	for part := range strings.FieldsFuncSeq(name, func(c rune) bool { return strings.ContainsRune(separators, c) }) {
		if part = strings.TrimSpace(part); part != "" {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ".")
}

// Rejoin is message.Join for the result of Split, whose names are literal even if they begin like "topic://". It modifies all.
func Rejoin(all []message.Destination) message.Destination {
	for i, d := range all {
		if len(all) > 1 && d.Kind == all[0].Kind {
			all[i].Name = d.InList()
		}
	}
	return message.Join(all)
}

// GroupKey returns the key under which a queue tracks a message group. The key stays in memory even
// when the message does not, so an id longer than limits.GroupName bytes is shortened with a hash.
func GroupKey(id string) string {
	if len(id) <= limits.GroupName {
		return id
	}
	const kept = limits.GroupName - len("...") - 2*sha256.Size
	return fmt.Sprintf("%s...%x", strings.ToValidUTF8(id[:kept], ""), sha256.Sum256([]byte(id)))
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}
