package bridge

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/openwire/wire"
)

// A mark identifies the Quorate cluster for which a durable subscription collects messages. It is a part of the
// subscription's name, because the client ID has only the brokerName, which several clusters can share. The zero
// mark means an unknown cluster.
type mark struct {
	cluster string // digest of the cluster's ID
	place   string // digest of the addresses in the connector; empty if the cluster fetches its messages
}

// markFor returns the mark of a flow's target. The subscriptions of a bridge to ActiveMQ or release 0.3 have none: without
// a list, a flow finds its backlog only by the usual name.
func (b *Bridge) markFor(remote *wire.BrokerInfo, inward bool) mark {
	_, cluster, known := strings.Cut(remote.NetworkProperties, "quorateCluster=")
	cluster, _, _ = strings.Cut(cluster, "\n")
	switch {
	case !known, inward && b.near.Cluster == "":
		return mark{}
	case inward:
		return mark{cluster: digest(b.near.Cluster)}
	}
	return mark{digest(cluster), digest(strings.Join(slices.Sorted(slices.Values(b.far.Target.Addresses)), ","))}
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}

// String returns the part of a subscription's name that precedes "_" and the topic.
func (m mark) String() string {
	if m.cluster == "" {
		return ""
	}
	return "_@" + m.cluster + m.place
}

var markPattern = regexp.MustCompile(`_@([0-9a-f]{8})([0-9a-f]{8})?$`)

// markOf returns the mark in the name of a subscription.
func markOf(name, topic string) mark {
	name, ok := strings.CutSuffix(name, "_"+topic)
	if parts := markPattern.FindStringSubmatch(name); ok && parts != nil {
		return mark{parts[1], parts[2]}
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
