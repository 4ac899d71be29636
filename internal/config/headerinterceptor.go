package config

import (
	"slices"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

const (
	pathMessageInterceptor = pathPolicy + "/messageInterceptorStrategy"
	pathHeaderInterceptor  = pathMessageInterceptor + "/headerMessageInterceptorStrategy"
	pathChain              = pathMessageInterceptor + "/chainMessageInterceptorStrategy"
)

// chainLists are the two element names for the list in a chain: the names of ActiveMQ's setter and
// getter.
var chainLists = []string{"messageStrategies", "messageInterceptorStrategies"}

// headerInterceptor holds the attributes of one headerMessageInterceptorStrategy, as written in the
// file.
type headerInterceptor struct {
	forceMode, nonPersistent bool
	stamp                    policy.Stamp
}

// headerInterceptor reads a headerMessageInterceptorStrategy and adds it to the interceptors of the
// current policy. If several of them set forceDeliveryMode, the last one decides the delivery mode.
func (l *loader) headerInterceptor(e *element, path string) {
	t := &l.target
	t.interceptor = headerInterceptor{}
	l.attributesAndChildren(e, path)
	if t.interceptor.forceMode {
		t.chain.ForcePersistent = !t.interceptor.nonPersistent
	}
	if t.interceptor.stamp.On {
		t.chain.Stamps = append(t.chain.Stamps, t.interceptor.stamp)
	}
}

// interceptorChain reads a chainMessageInterceptorStrategy. The chain's strategies may be wrapped
// in a list element or be its direct children.
func (l *loader) interceptorChain(e *element, path string) {
	for _, a := range e.attrs {
		l.attribute(e, a, path)
	}
	for _, c := range e.children {
		one := &element{name: e.name, line: e.line, children: []*element{c}}
		if slices.Contains(chainLists, c.name) {
			l.childrenOf(one, path)
		} else {
			l.normalizeCase(one, pathMessageInterceptor)
			l.childrenOf(one, pathMessageInterceptor)
		}
	}
}

// replaceInterceptors gives each entry the interceptor of the last entry with the same pattern. A
// destination with wildcards in its name inherits the interceptors of replaced entries, too.
func replaceInterceptors(entries []policy.Entry) {
	last := map[message.Destination]policy.Interceptor{}
	for _, e := range entries {
		last[message.Destination{Kind: e.Kind, Name: e.Pattern}] = e.Interceptor
	}
	for i, e := range entries {
		entries[i].Interceptor = last[message.Destination{Kind: e.Kind, Name: e.Pattern}]
	}
}

var headerInterceptorKeys = []Key{
	onInterceptor("forceDeliveryMode", "true or false", "false", boolean(func(t *target) *bool { return &t.interceptor.forceMode }),
		"Whether messages for the policy's destinations become persistent. All copies of such a message become persistent."),
	onInterceptor("persistent", "true or false", "true", setInterceptorMode,
		"With `false`, messages keep the delivery mode of their sender. ActiveMQ makes them non-persistent."),
	onInterceptor("forceExpiration", "true or false", "false", boolean(func(t *target) *bool { return &t.interceptor.stamp.On }),
		"Whether the broker's clock sets the timestamp and the expiration of messages that clients send directly to the policy's destinations."),
	onInterceptor("zeroExpirationOverride", "duration", "0", duration(func(t *target) *time.Duration { return &t.interceptor.stamp.ZeroTTL }, 0, maxPolicyDuration),
		"The time to live of messages that have none, with `forceExpiration`. 0: they do not expire."),
	onInterceptor("expirationCeiling", "duration", "0", duration(func(t *target) *time.Duration { return &t.interceptor.stamp.MaxTTL }, 0, maxPolicyDuration),
		"The maximum time to live, with `forceExpiration`. 0: no limit."),
	onInterceptor("futureOnly", "true or false", "false", boolean(func(t *target) *bool { return &t.interceptor.stamp.FutureOnly }),
		"Whether `forceExpiration` changes a message only if the change makes the message expire later."),
	onInterceptor("processNetworkMessages", "true or false", "false", boolean(func(t *target) *bool { return &t.interceptor.stamp.Network }),
		"Whether `forceExpiration` also applies to messages from other brokers."),
}

func onInterceptor(name, kind, def string, set setter, doc string) Key {
	return Key{Name: "interceptor." + name, XML: []string{pathHeaderInterceptor + "@" + name}, Type: kind, Default: def, set: set, Doc: doc}
}

func setInterceptorMode(t *target, s string) (string, error) {
	persistent, err := parseBool(s)
	t.interceptor.nonPersistent = !persistent
	if err != nil || persistent {
		return "", err
	}
	return "messages that clients send as persistent stay persistent", nil
}
