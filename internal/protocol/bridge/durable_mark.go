package bridge

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/message"
)

// A mark identifies the Quorate cluster for which a durable subscription collects messages. It is a part of the
// subscription's name, because the client ID has only the brokerName, which several clusters can share. The zero
// mark means an unknown cluster.
type mark struct {
	cluster string // see message.BrokerMark
	place   string // digest of the addresses in the connector; empty if the cluster fetches its messages
	scope
}

// A scope records which of a subscription's messages the connector forwarded when it created the subscription. The
// source stores the others too, so only the scope distinguishes an unwanted message from one that a change has cut
// off. The zero scope means one hop and unknown lists.
type scope struct {
	hops  string // messageTTL
	lists string // "x" and a digest for each entry of Terms.omissions
}

// maxScopeEntries bounds the length of a name. Further entries share one digest.
const maxScopeEntries = 16

// markOfNew returns the mark of a new subscription.
func (t *table) markOfNew(topic wire.Destination) mark {
	m := t.target
	if !t.scoped || t.terms.MessageTTL == 1 && !hasWildcardChar(topic.Name) {
		return m
	}
	m.hops = strconv.Itoa(t.terms.MessageTTL)
	if omitted := t.terms.omissions(destination(&topic)); omitted != "" {
		sorted := strings.Join(slices.Sorted(strings.SplitSeq(omitted, ",")), ",")
		for _, entry := range strings.SplitN(sorted, ",", maxScopeEntries) {
			m.lists += "x" + digest(entry)
		}
	}
	return m
}

func (s scope) excludes(pattern string) bool { return strings.Contains(s.lists, digest("-"+pattern)) }

func (s scope) messageTTL() int {
	if ttl, err := strconv.Atoi(s.hops); err == nil {
		return ttl
	}
	return 1
}

func (d *demand) anyScope(test func(scope) bool) bool { return slices.ContainsFunc(d.scopes, test) }

// witnessSelector identifies a witness: an empty subscription whose name adds a scope to the other subscriptions of its
// topic. Those cannot be renamed, and they serve a changed connector until their backlog is forwarded.
const witnessSelector = "'scope' = 'witness'"

func isWitness(s *wire.ConsumerInfo) bool {
	return s.SubscriptionName != "" && s.Selector == witnessSelector
}

// recordScope adds a witness if the connector may forward more of a restored subscription than its scopes say.
func (t *table) recordScope(d *demand) {
	dest := d.info.Destination
	current := t.markOfNew(*dest).scope
	recorded := d.anyScope(func(s scope) bool {
		return (s.lists == "" || s.lists == current.lists) && reachesAsFar(s.messageTTL(), t.terms.MessageTTL)
	})
	if t.scoped && !recorded {
		t.insert(wire.ConsumerInfo{Destination: dest, SubscriptionName: t.randomName(*dest), Selector: witnessSelector})
	}
}

// reviewWitness keeps a witness until the superseded subscriptions of its topic are deleted.
func (t *table) reviewWitness(w *demand) {
	w.stale, w.needed = false, false
	for _, d := range t.byName[*w.info.Destination] {
		if d.superseded && d.exists {
			w.needed, w.path = true, d.path
		}
	}
}

// markFor returns the mark of a flow's target. The subscriptions of a bridge to ActiveMQ have none: without
// a list, a flow finds its backlog only by the usual name.
func (b *Bridge) markFor(remote *wire.BrokerInfo, inward bool) mark {
	cluster := clusterOf(remote)
	switch {
	case cluster == "", inward && b.near.Cluster == "":
		return mark{}
	case inward:
		return mark{cluster: message.BrokerMark(b.near.Cluster, b.near.Name)}
	}
	return mark{cluster: message.BrokerMark(cluster, remote.BrokerName), place: b.place()}
}

func (b *Bridge) place() string {
	return digest(strings.Join(slices.Sorted(slices.Values(b.far.Target.Addresses)), ","))
}

// brokerName returns the target's name in the client ID of a marked subscription. It returns "" unless the target was the
// cluster with this ID, or a copy of its store. Names may contain underscores, so the digest selects the split.
func (m mark) brokerName(cluster, client string) string {
	prefix, _, found := strings.CutLast(client, inbound)
	if m.cluster == "" || cluster == "" || !found {
		return ""
	}
	for name, ok := prefix, true; ok; {
		if _, name, ok = strings.Cut(name, "_"); ok && message.BrokerMark(cluster, name) == m.cluster {
			return name
		}
	}
	return ""
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}

// String returns the part of a subscription's name that precedes "_" and the topic.
func (m mark) String() (text string) {
	if m.cluster != "" {
		text = "_@" + m.cluster + m.place
	}
	if m.hops != "" {
		text += "_@h" + m.hops + m.lists
	}
	return text
}

var markPattern = regexp.MustCompile(`(?:_@([0-9a-f]{8})([0-9a-f]{8})?)?(?:_@h(-?[0-9]+)((?:x[0-9a-f]{8})*))?$`)

// markOf returns the mark in the name of a subscription.
func markOf(name, topic string) mark {
	name, ok := strings.CutSuffix(name, "_"+topic)
	if parts := markPattern.FindStringSubmatch(name); ok && parts != nil {
		return mark{parts[1], parts[2], scope{parts[3], parts[4]}}
	}
	return mark{}
}

// differs reports whether two marks certainly identify different targets. A cluster that replaces another at the
// same addresses is the same target.
func (m mark) differs(o mark) bool {
	return m.otherCluster(o) && (m.place == "" || m.place != o.place)
}

func (m mark) otherCluster(o mark) bool {
	return m.cluster != "" && o.cluster != "" && m.cluster != o.cluster
}
