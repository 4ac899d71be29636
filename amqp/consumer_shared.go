package amqp

import (
	"strings"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
)

// A shared subscription has several links, of which each message goes to one. Their sources have the capability "shared", and
// "global" if the subscription belongs to no client id. The names of the links begin with that of the subscription; what Qpid JMS puts
// behind it tells them apart:
//
//	audit, audit|2                                    durable, of a client id
//	audit|global, audit|global2                       durable
//	audit|volatile1, audit|global-volatile1           ends with its last link
const (
	sharedLink wire.Symbol = "shared"
	globalLink wire.Symbol = "global"

	// sharedSubscriptions is what connections and links offer that have them.
	sharedSubscriptions wire.Symbol = "SHARED-SUBS"
)

// subscriptionOf returns the name of the subscription that a link takes part in.
func subscriptionOf(link string) string {
	name, _, _ := strings.Cut(link, "|")
	return name
}

// share makes a subscription to a topic one that others take part in.
func (k *consumer) share(global bool, spec *broker.Spec) {
	owner := k.s.c.clientID
	if global {
		owner = ""
	}
	k.group = broker.SharedBy(owner, k.durable)
	spec.Group, spec.DurableName, spec.Durable = k.group, subscriptionOf(k.name), true
	spec.Exclusive = false
}
