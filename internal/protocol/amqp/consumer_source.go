package amqp

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	mqttsession "github.com/quorate/quorate/internal/broker/session"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// The symbolic and numeric descriptors of the supported filters.
const (
	selectorFilter, selectorFilterCode = wire.Symbol("apache.org:selector-filter:string"), uint64(0x0000468C00000004)
	noLocalFilter, noLocalFilterCode   = wire.Symbol("apache.org:no-local-filter:list"), uint64(0x0000468C00000003)
)

// subscriptionSpec builds the subscription that an Attach requests. It also returns the source for
// the Attach reply.
func (k *consumer) subscriptionSpec(a *wire.Attach) (broker.Spec, *wire.Source, error) {
	spec := broker.Spec{Pull: true, Redelivers: true, Value: k}
	if a.Source == nil {
		return k.resume(a, spec)
	}
	shared := slices.Contains(a.Source.Capabilities, sharedLink)
	source := *a.Source
	source.Filter = nil
	for _, f := range a.Source.Filter {
		d, ok := f.Value.(wire.Described)
		if !ok {
			continue
		}
		switch d.Descriptor {
		case selectorFilter, selectorFilterCode:
			text, ok := d.Value.(string)
			if !ok {
				return spec, nil, newError(wire.InvalidField, "the selector must be a string, not %T", d.Value)
			}
			if spec.Selector != "" && spec.Selector != text {
				return spec, nil, newError(wire.InvalidField, "a source can have only one selector: combine the conditions with AND")
			}
			spec.Selector = text
		case noLocalFilter, noLocalFilterCode:
			if shared {
				continue // no-local does not apply, because other connections share the messages
			}
			spec.NoLocal = true
		default:
			continue // omitting a filter from the reply shows that it is not applied
		}
		source.Filter = append(source.Filter, f)
	}
	k.defaultOutcome = essential(source.DefaultOutcome, maxKeptText)
	var options url.Values
	var err error
	if source.Dynamic {
		if k.temp, err = k.conn.TempDestination(dynamicKind(source.Capabilities), ""); err != nil {
			return spec, nil, err
		}
		spec.Destination = k.temp
		source = wire.Source{
			Address: wire.Some(k.temp.String()), Dynamic: true, DynamicNodeProperties: deleteOnClose(), Capabilities: []wire.Symbol{kindCapability(k.temp)}, Filter: source.Filter,
		}
	} else if spec.Destination, options, err = parseAddress(source.Address.Or("")); err != nil {
		return spec, nil, err
	}
	if err := readOptions(options, &spec); err != nil {
		return spec, nil, err
	}
	all, _ := spec.Destination.Split() // the broker refuses an invalid list, and a mixed one that is browsed, durable or shared
	hasQueue := slices.ContainsFunc(all, func(d message.Destination) bool { return !d.Kind.IsTopic() })
	hasTopic := slices.ContainsFunc(all, func(d message.Destination) bool { return d.Kind == message.Topic })
	k.browser = (spec.Browser || source.DistributionMode == wire.DistributionCopy) && hasQueue
	spec.Browser = k.browser
	if k.durable = source.Durable != wire.DurableNone && hasTopic; k.durable {
		spec.DurableName, spec.Durable = k.name, true
	} else if hasTopic && options.Has("consumer.subscriptionName") {
		return spec, nil, newError(wire.InvalidField, "consumer.subscriptionName is not supported: make the source durable, and name the link after the subscription")
	}
	if shared && hasTopic {
		if strings.HasPrefix(k.name, mqttsession.SharedNamePrefix) {
			return spec, nil, newError(wire.NotAllowed, "the names of shared subscriptions must not begin with %s, which is reserved for MQTT", mqttsession.SharedNamePrefix)
		}
		k.share(slices.Contains(source.Capabilities, globalLink), &spec)
	}
	return spec, &source, nil
}

// resume looks up a durable subscription by link name, for an Attach without a source. Qpid JMS
// sends such an Attach in order to unsubscribe. Because a subscription that is in use must not be
// deleted, the Attach is refused for a shared subscription that has consumers.
func (k *consumer) resume(a *wire.Attach, spec broker.Spec) (broker.Spec, *wire.Source, error) {
	global := slices.Contains(a.DesiredCapabilities, globalLink)
	d := k.findDurable(global)
	if d == nil {
		return spec, nil, newError(wire.NotFound, "Unknown subscription link: %s", k.name) // ActiveMQ's wording
	}
	k.durable = true
	spec.DurableName, spec.Durable, spec.Selector, spec.NoLocal = d.Name, true, d.Selector, d.NoLocal
	spec.Destination = message.Destination{Kind: message.Topic, Name: d.Topic}
	source := &wire.Source{
		Address: wire.Some(spec.Destination.String()), Durable: wire.DurableUnsettled, ExpiryPolicy: wire.ExpireNever, DistributionMode: wire.DistributionCopy,
		Capabilities: []wire.Symbol{kindCapability(spec.Destination)},
	}
	if broker.IsShared(d) {
		k.share(global, &spec)
		spec.Exclusive = true
		source.Capabilities = append(source.Capabilities, sharedLink)
	}
	if d.NoLocal {
		source.Filter = append(source.Filter, filter("no-local", noLocalFilter, "NoLocalFilter{}"))
	}
	if d.Selector != "" {
		source.Filter = append(source.Filter, filter("jms-selector", selectorFilter, d.Selector))
	}
	return spec, source, nil
}

// findDurable returns the durable subscription that matches the link name, or nil.
func (k *consumer) findDurable(global bool) *store.Subscription {
	client, name := k.s.c.clientID, subscriptionOf(k.name)
	for _, d := range k.conn.Durables() {
		switch {
		case !global && d.Client == client && d.Name == k.name,
			!global && d.Client == broker.SharedBy(client, true) && d.Name == name,
			global && d.Client == broker.SharedBy("", true) && d.Name == name:
			return &d
		}
	}
	return nil
}

func filter(name, descriptor wire.Symbol, value any) wire.Pair {
	return wire.Pair{Key: name, Value: wire.Described{Descriptor: descriptor, Value: value}}
}

// consumerOptions are the options that an address may have. Those that readOptions omits are set by the link, or have no effect.
var consumerOptions = []string{"browser", "clientId", "currentPrefetchSize", "dispatchAsync", "exclusive", "maximumPendingMessageLimit", "networkSubscription",
	"noLocal", "noRangeAcks", "optimizedAcknowledge", "prefetchSize", "priority", "retroactive", "selector", "subscriptionName"}

// readOptions applies the ?consumer.NAME=… options of an address to spec. As in ActiveMQ, an unknown name is an error.
func readOptions(options url.Values, spec *broker.Spec) error {
	for key := range options {
		if name, ok := strings.CutPrefix(key, "consumer."); ok && !slices.Contains(consumerOptions, name) {
			return newError(wire.InvalidField, "the address has the unknown option %.100q", key)
		}
	}
	if v := strings.ToLower(options.Get("consumer.browser")); v != "" && v != "true" && v != "false" { // a consumer would empty the queue
		return newError(wire.InvalidField, "consumer.browser must be true or false, not %.40q", v)
	}
	on := func(name string) bool { return strings.EqualFold(options.Get("consumer."+name), "true") }
	spec.Browser, spec.Exclusive, spec.Retroactive = on("browser"), on("exclusive"), on("retroactive")
	spec.Backfill = spec.Retroactive
	if n, err := strconv.ParseInt(options.Get("consumer.priority"), 10, 8); err == nil {
		spec.Priority = int(n)
	}
	if n, err := strconv.ParseInt(options.Get("consumer.maximumPendingMessageLimit"), 10, 32); err == nil {
		spec.MaxWaiting = int(max(n, 0))
	}
	return nil
}
