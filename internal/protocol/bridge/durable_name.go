package bridge

import (
	"crypto/rand"
	"slices"
	"strconv"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// durablePrefix starts the name of every durable subscription that a bridge creates. The name of
// this broker, the mark and the topic follow.
const durablePrefix = "NC-DS_"

func isBridgeSubscription(subscription string) bool {
	return strings.HasPrefix(subscription, durablePrefix)
}

// subscriptionName returns a name for a new subscription. The usual name has an empty variant.
func (t *table) subscriptionName(dest wire.Destination, variant string) string {
	return durablePrefix + t.name + variant + t.markOfNew(dest).String() + "_" + dest.Name
}

// freeName returns the usual name of a new subscription, or a numbered one if its predecessor has that name.
func (t *table) freeName(dest wire.Destination) string {
	name := t.subscriptionName(dest, "")
	taken := func(d *demand) bool { return d.superseded && d.info.SubscriptionName == name }
	for n := 2; slices.ContainsFunc(t.byName[dest], taken); n++ {
		name = t.subscriptionName(dest, "_~"+strconv.Itoa(n))
	}
	return name
}

func (t *table) randomName(dest wire.Destination) string {
	return t.subscriptionName(dest, "_~"+rand.Text())
}

// rename switches a demand between its usual subscription name and a random one, and reports whether the name is
// now random. Another user may hold the usual name, because it is predictable.
func (t *table) rename(d *demand) bool {
	if usual := t.freeName(*d.info.Destination); d.info.SubscriptionName != usual {
		d.info.SubscriptionName = usual
		return false
	}
	d.info.SubscriptionName = t.randomName(*d.info.Destination)
	return true
}
