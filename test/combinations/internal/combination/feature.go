package combination

import (
	"maps"
	"slices"
	"strings"
)

// A feature is one dimension of a scenario. Its first value is the default.
type feature struct {
	name   string
	values []string
	// inSteps marks a feature that only selects steps. It is not a setting of the scenario.
	inSteps bool
}

func setting(name, values string) feature  { return feature{name, strings.Fields(values), false} }
func activity(name, values string) feature { return feature{name, strings.Fields(values), true} }

var features = []feature{
	setting("producer", "stomp openwire amqp mqtt"),
	setting("consumer", "stomp openwire amqp mqtt"),
	setting("consumers", "1 2"),
	setting("ack", "individual client auto dups-ok transacted xa"),
	setting("transaction", "none local xa"),
	setting("destination", "queue wildcard-queue durable wildcard topic virtual selector-aware composite list"),
	setting("network", "none one-hop duplex two-hops hub"),
	setting("forceDurable", "off on"),
	setting("url", "tcp failover"),
	setting("prefetch", "default 1 0"),
	setting("prioritySupport", "off on"),
	setting("optimizeAcknowledge", "off on"),
	setting("nonBlockingRedelivery", "off on"),
	setting("transactedIndividualAck", "off on"),
	setting("clientDelay", "off on"),
	setting("noLocal", "off on"),
	setting("qos", "1 2"),
	setting("ids", "default chosen reused"),
	setting("selector", "off on"),
	setting("prioritizedMessages", "off on"),
	setting("policyPrefetch", "off on"),
	setting("payload", "plain large unusual"),
	setting("compression", "off on"),
	setting("browser", "off on"),
	setting("deadLetters", "shared individual discard redeliveryPlugin"),
	setting("deadLetterReader", "stomp openwire amqp"),
	setting("oldBroker", "quorate activemq"),
	activity("priorities", "off on"),
	activity("groups", "off on"),
	activity("expiry", "off on"),
	activity("resubscribe", "off on"),
	activity("schedule", "none delay repeat cancel"),
	activity("behaviour", "consume partial rollback reject"),
	activity("operator", "none purge remove restore move copy retry pause migrate"),
	activity("event", "none cut lost-reply link-cut change unsubscribe relocate restart crash failover"),
}

// A valueSet has one bit for each value of a feature.
type valueSet uint32

// set returns the set of the given values. It panics on an unknown value, which indicates a typo in
// this package.
func (f feature) set(values ...string) (set valueSet) {
	for _, v := range values {
		i := slices.Index(f.values, v)
		if i < 0 {
			panic("the feature " + f.name + " has no value " + v)
		}
		set |= 1 << i
	}
	return set
}

// A condition holds if a feature has one of the values.
type condition struct {
	name    string
	values  []string
	feature int // the index in the feature table
	set     valueSet
}

func parseCondition(text string) condition {
	name, list, _ := strings.Cut(text, "=")
	i, values := slices.IndexFunc(features, func(f feature) bool { return f.name == name }), strings.Split(list, "|")
	return condition{name, values, i, features[i].set(values...)}
}

// A constraint states that one condition requires another.
type constraint struct{ when, then condition }

const (
	queueDestinations = "destination=queue|wildcard-queue|virtual|selector-aware|composite|list"
	topicDestinations = "destination=durable|wildcard|topic"
	networked         = "network=one-hop|duplex|two-hops|hub"
	notMQTTProducer   = "producer=stomp|openwire|amqp"
	notMQTTConsumer   = "consumer=stomp|openwire|amqp"
)

// constraints exclude combinations that a protocol cannot express, and options that would have no
// effect.
var constraints = requirements(
	"producer=mqtt", "destination=durable|wildcard|topic|virtual|selector-aware|composite",
	"consumer=mqtt", topicDestinations,
	"consumer=mqtt", "ack=individual",
	"consumer=amqp", "ack=individual|auto",
	"ack=dups-ok|xa", "consumer=openwire",
	"transaction=local", "producer=stomp|openwire",
	"transaction=xa", "producer=openwire",
	"destination=selector-aware", "network=none",
	"destination=selector-aware", "selector=on",
	"forceDurable=on", networked,
	"forceDurable=on", topicDestinations,
	"prefetch=1", notMQTTConsumer,
	"prefetch=0", "consumer=openwire",
	"prioritySupport=on", "consumer=openwire",
	"optimizeAcknowledge=on", "consumer=openwire",
	"nonBlockingRedelivery=on", "consumer=openwire",
	"transactedIndividualAck=on", "consumer=openwire",
	"clientDelay=on", "consumer=openwire",
	"noLocal=on", topicDestinations,
	"noLocal=on", notMQTTConsumer,
	"ids=chosen|reused", "producer=stomp|amqp",
	"selector=on", notMQTTConsumer,
	"compression=on", "producer=openwire",
	"browser=on", "consumer=openwire|amqp",
	"browser=on", "destination=queue|virtual|composite",
	"resubscribe=on", "consumer=mqtt",
	"oldBroker=activemq", "operator=migrate",
	"priorities=on", notMQTTProducer,
	"groups=on", notMQTTProducer,
	"expiry=on", notMQTTProducer,
	"schedule=delay|repeat|cancel", notMQTTProducer,
	"behaviour=rollback|reject", "ack=individual|client|transacted|xa",
	"behaviour=reject", notMQTTConsumer,
	"operator=purge|remove|restore|move|copy|pause|migrate", queueDestinations,
	"event=link-cut", networked,
	"event=change", notMQTTConsumer,
	"event=unsubscribe|relocate", "destination=durable|wildcard",
	"event=relocate", "network=hub",
)

func requirements(texts ...string) (list []constraint) {
	for pair := range slices.Chunk(texts, 2) {
		list = append(list, constraint{parseCondition(pair[0]), parseCondition(pair[1])})
	}
	return list
}

// Settings maps features to values. A feature that is absent has its default.
type Settings map[string]string

func featureNamed(name string) (feature, bool) {
	i := slices.IndexFunc(features, func(f feature) bool { return f.name == name })
	if i < 0 {
		return feature{}, false
	}
	return features[i], true
}

func (s Settings) get(name string) string {
	if v, ok := s[name]; ok {
		return v
	}
	f, _ := featureNamed(name)
	return f.values[0]
}

// is evaluates a condition such as "ack=client|auto".
func (s Settings) is(text string) bool {
	c := parseCondition(text)
	return slices.Contains(c.values, s.get(c.name))
}

func (s Settings) on(name string) bool { return s.get(name) == "on" }

func (s Settings) with(name, value string) Settings {
	c := Settings{}
	maps.Copy(c, s)
	c[name] = value
	return c
}

// completable reports whether the absent features can get values that satisfy all constraints. It
// repeatedly removes the values that a constraint rules out. Each constraint links only two
// features, and for the current constraints this method finds every conflict, as TestRowsAreValid
// checks.
func (s Settings) completable() bool {
	left := make([]valueSet, len(features))
	for i, f := range features {
		left[i] = 1<<len(f.values) - 1
		if v, ok := s[f.name]; ok {
			left[i] = f.set(v)
		}
	}
	for changed := true; changed; {
		changed = false
		for _, c := range constraints {
			when, then := &left[c.when.feature], &left[c.then.feature]
			if *when&^c.when.set == 0 && *then&^c.then.set != 0 {
				*then, changed = *then&c.then.set, true
			} else if *then&c.then.set == 0 && *when&c.when.set != 0 {
				*when, changed = *when&^c.when.set, true
			}
			if *when == 0 || *then == 0 {
				return false
			}
		}
	}
	return true
}

// valid reports whether the settings of a scenario, with their defaults, satisfy the constraints.
func (s Settings) valid() bool {
	all := Settings{}
	for _, f := range features {
		if !f.inSteps {
			all[f.name] = s.get(f.name)
		}
	}
	return all.completable()
}
