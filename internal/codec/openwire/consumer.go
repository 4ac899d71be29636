package openwire

import "strings"

// ConsumerInfo creates a consumer.
type ConsumerInfo struct {
	Head
	ConsumerID                 *ConsumerID
	Browser                    bool
	Destination                *Destination
	PrefetchSize               int32
	MaximumPendingMessageLimit int32
	DispatchAsync              bool
	Selector                   string
	ClientID                   string // owner of the durable subscription that a network bridge represents
	SubscriptionName           string // name of a durable subscription
	NoLocal                    bool
	Exclusive                  bool
	Retroactive                bool
	Priority                   int8
	BrokerPath                 []*BrokerID // brokers that a network subscription has passed through
	AdditionalPredicate        Data        // *NetworkBridgeFilter or nil
	NetworkSubscription        bool
	OptimizedAcknowledge       bool
	NoRangeAcks                bool // unused by ActiveMQ; Quorate's client sets it for the option "guest"
	NetworkConsumerPath        []*ConsumerID

	// BlankSubscription is true if SubscriptionName is empty rather than null. Such a subscription
	// is still durable.
	BlankSubscription bool
}

// Only a durable subscription needs a ClientID, so Quorate's bridges use that field for the filter of other consumers.
const queueFilterPrefix = "quorateQueues="

// QueueFilter returns the filter that restricts the queues of the consumer's wildcards, or "".
func (x *ConsumerInfo) QueueFilter() string {
	if filter, ok := strings.CutPrefix(x.ClientID, queueFilterPrefix); ok && x.SubscriptionName == "" && !x.BlankSubscription {
		return filter
	}
	return ""
}

// SetQueueFilter sets the QueueFilter of a consumer that is not durable.
func (x *ConsumerInfo) SetQueueFilter(filter string) {
	if x.ClientID = ""; filter != "" {
		x.ClientID = queueFilterPrefix + filter
	}
}

// Type returns TypeConsumerInfo.
func (x *ConsumerInfo) Type() Type { return TypeConsumerInfo }

func (x *ConsumerInfo) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ConsumerID)
	c.bool(&x.Browser)
	cached(c, &x.Destination)
	c.int(&x.PrefetchSize)
	c.int(&x.MaximumPendingMessageLimit)
	c.bool(&x.DispatchAsync)
	c.string(&x.Selector)
	if c.since(10) {
		c.string(&x.ClientID)
	}
	if c.flag(x.SubscriptionName != "" || x.BlankSubscription) {
		if c.utf(&x.SubscriptionName); !c.writing {
			x.BlankSubscription = x.SubscriptionName == ""
		}
	}
	c.bool(&x.NoLocal)
	c.bool(&x.Exclusive)
	c.bool(&x.Retroactive)
	c.signed(&x.Priority)
	list(c, &x.BrokerPath)
	nested(c, &x.AdditionalPredicate)
	c.bool(&x.NetworkSubscription)
	c.bool(&x.OptimizedAcknowledge)
	c.bool(&x.NoRangeAcks)
	if c.since(4) {
		list(c, &x.NetworkConsumerPath)
	}
}

// ConsumerControl modifies a consumer. A client uses it to change the prefetch. A broker uses it to
// change the prefetch or to close a slow consumer.
type ConsumerControl struct {
	Head
	Destination *Destination
	Close       bool
	ConsumerID  *ConsumerID
	Prefetch    int32
	Flush       bool
	Start       bool
	Stop        bool
}

// Type returns TypeConsumerControl.
func (x *ConsumerControl) Type() Type { return TypeConsumerControl }

func (x *ConsumerControl) fields(c *coder) {
	x.Head.fields(c)
	if c.since(6) {
		nested(c, &x.Destination)
	}
	c.bool(&x.Close)
	nested(c, &x.ConsumerID)
	c.int(&x.Prefetch)
	if c.since(2) {
		c.bool(&x.Flush)
		c.bool(&x.Start)
		c.bool(&x.Stop)
	}
}

// RemoveSubscriptionInfo deletes a durable subscription.
type RemoveSubscriptionInfo struct {
	Head
	ConnectionID     *ConnectionID
	SubscriptionName string
	ClientID         string
}

// Type returns TypeRemoveSubscriptionInfo.
func (x *RemoveSubscriptionInfo) Type() Type { return TypeRemoveSubscriptionInfo }

func (x *RemoveSubscriptionInfo) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ConnectionID)
	c.string(&x.SubscriptionName)
	c.string(&x.ClientID)
}
