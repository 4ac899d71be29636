package amqp

import (
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/amqp"
)

// A shared subscription has several links, and each message goes to one of them. The source of each
// link has the capability "shared", and also "global" if the subscription is not tied to a client
// id. A link name starts with the subscription name. Qpid JMS appends a suffix to make the link
// names unique:
//
//	audit, audit|2                                    durable, tied to a client id
//	audit|global, audit|global2                       durable
//	audit|volatile1, audit|global-volatile1           ends with its last link
const (
	sharedLink wire.Symbol = "shared"
	globalLink wire.Symbol = "global"

	// sharedSubscriptions is the connection and link capability that announces support for shared
	// subscriptions.
	sharedSubscriptions wire.Symbol = "SHARED-SUBS"
)

// subscriptionOf extracts the subscription name from a link name.
func subscriptionOf(link string) string {
	name, _, _ := strings.Cut(link, "|")
	return strings.Clone(name) // no limit counts the rest
}

// share changes spec to describe a shared topic subscription.
func (k *consumer) share(global bool, spec *broker.Spec) {
	owner := k.s.c.clientID
	if global {
		owner = ""
	}
	k.group = broker.SharedBy(owner, k.durable)
	spec.Group, spec.DurableName, spec.Durable = k.group, subscriptionOf(k.name), true
	spec.Exclusive = false
}
