package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/limits"
)

const perUserSyntax = " The value is a number for every user, exceptions, or both: `100, orders=5000, admin=0`. 0 means no limit. See [access.md](../access.md#limits-per-user). Quorate only."

// quotaKeys limit the objects that clients create, and the rates at which they send.
var quotaKeys = []Key{
	quotaKey("maxDestinations", "max-destinations", limits.Destinations, func(q *limits.Quotas) *int { return &q.Destinations },
		"Maximum number of queues, topics and temporary destinations. A client cannot create more. Stored queues are always loaded."),
	quotaKey("maxDurableSubscriptions", "max-durable-subscriptions", limits.Durables, func(q *limits.Quotas) *int { return &q.Durables },
		"Maximum number of durable subscriptions, including those of MQTT sessions. The same limit applies to the total number of subscriptions of persistent MQTT sessions, at any QoS. A client cannot create more. Stored subscriptions are always loaded."),
	quotaKey("maxConsumers", "max-consumers", limits.Consumers, func(q *limits.Quotas) *int { return &q.Consumers },
		"Maximum number of consumers on all connections. A further consumer is refused, unless it resumes a durable subscription."),
	quotaKey("maxProducers", "max-producers", limits.Producers, func(q *limits.Quotas) *int { return &q.Producers },
		"Maximum number of producers on all connections. A further OpenWire producer or AMQP sender is refused."),
	quotaKey("maxWildcardMatches", "max-wildcard-matches", limits.WildcardMatches, func(q *limits.Quotas) *int { return &q.WildcardMatches },
		"Maximum total number of destinations that wildcard and composite consumers receive from, summed over these consumers. A queue counts as one destination, and a topic counts as a tenth."),
	quotaKey("maxUnusedTopics", "max-unused-topics", limits.UnusedTopics, func(q *limits.Quotas) *int { return &q.UnusedTopics },
		"Maximum number of topics that are kept in memory although no consumer subscribes to them by their exact name. Beyond this limit, the least recently used topics are removed, which resets their statistics."),
	perUserKey("maxConnectionsPerUser", "max-connections-per-user", parseCount, func(c *Config) *limits.PerUser { return &c.Quotas.UserConnections },
		"Maximum number of connections per user, on all connectors together."),
	perUserKey("maxDestinationsPerUser", "max-destinations-per-user", parseCount, func(c *Config) *limits.PerUser { return &c.Quotas.UserDestinations },
		"Maximum number of existing queues, topics and temporary destinations that one user has created."),
	perUserKey("maxSubscriptionsPerUser", "max-subscriptions-per-user", parseCount, func(c *Config) *limits.PerUser { return &c.Quotas.UserSubscriptions },
		"Maximum number of consumers and durable subscriptions per user. A durable subscription counts for the user who created it."),
	perUserKey("maxMessagesPerSecondPerUser", "max-messages-per-second-per-user", parseCount, func(c *Config) *limits.PerUser { return &c.Rates.Messages },
		"Maximum number of messages that one user sends in a second, on all connections together. Further sends wait. A reload applies it."),
	perUserKey("maxBytesPerSecondPerUser", "max-bytes-per-second-per-user", parseBytes, func(c *Config) *limits.PerUser { return &c.Rates.Bytes },
		"Maximum bytes that one user sends in a second, on all connections together. A number may have a unit, as in `10 mb`. Further sends wait. A reload applies it."),
}

func usageKey(attribute, flag string) Key {
	return Key{
		Name: "usage." + attribute, Flag: flag, Env: "QUORATE_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_")),
		XML: []string{pathUsage + "@" + attribute},
	}
}

func quotaKey(attribute, flag string, standard int, field func(*limits.Quotas) *int, doc string) Key {
	k := usageKey(attribute, flag)
	k.Type, k.Doc = "number", doc+" Quorate only."
	k.Without = fmt.Sprintf("%d per %d mb of `broker.memory`, and at least that number", standard, limits.BaseMemory/mib)
	k.set = integer(func(t *target) *int { return field(&t.cfg.Quotas) }, 1, math.MaxInt32)
	return k
}

func perUserKey(attribute, flag string, parse func(string) (int64, error), field func(*Config) *limits.PerUser, doc string) Key {
	k := usageKey(attribute, flag)
	k.Type, k.Default, k.Doc = "list of words", "0", doc+perUserSyntax
	k.set = func(t *target, s string) (note string, err error) {
		*field(t.cfg), err = parsePerUser(s, parse)
		return "", err
	}
	return k
}

// limitAnonymousUser applies the exceptions for anonymousUser to the name under which the broker counts anonymous clients.
func (l *loader) limitAnonymousUser() {
	a, q, r := &l.target.access, &l.target.cfg.Quotas, &l.target.cfg.Rates
	for _, p := range []limits.PerUser{q.UserConnections, q.UserDestinations, q.UserSubscriptions, r.Messages, r.Bytes} {
		_, explicit := p.Users[limits.UserKey("")]
		if n, named := p.Users[limits.UserKey(a.user)]; named && a.anonymous && !explicit {
			p.Users[limits.UserKey("")] = n
		}
	}
}

func parseCount(s string) (int64, error) { return strconv.ParseInt(s, 10, 32) }

// parsePerUser reads a value such as "100, orders=5000".
func parsePerUser(s string, parse func(string) (int64, error)) (p limits.PerUser, err error) {
	for item := range strings.SplitSeq(s, ",") {
		at := strings.LastIndexByte(item, '=')
		user := strings.TrimSpace(item[:max(at, 0)])
		n, err := parse(strings.TrimSpace(item[at+1:]))
		switch {
		case err != nil, n < 0, n > math.MaxInt, at >= 0 && user == "":
			return limits.PerUser{}, fmt.Errorf("%q is not a limit: expected a number or USER=NUMBER, as in \"100, orders=5000\"", clip(item))
		case at < 0:
			p.Default = int(n)
		case p.Users == nil:
			p.Users = map[string]int{limits.UserKey(user): int(n)}
		default:
			p.Users[limits.UserKey(user)] = int(n)
		}
	}
	return p, nil
}
