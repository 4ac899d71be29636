package openwire

// BrokerInfo identifies a broker to its peer.
type BrokerInfo struct {
	Head
	BrokerID                   *BrokerID
	BrokerURL                  string
	PeerBrokerInfos            []*BrokerInfo
	BrokerName                 string
	SlaveBroker                bool
	MasterBroker               bool
	FaultTolerantConfiguration bool
	DuplexConnection           bool
	NetworkConnection          bool
	ConnectionID               int64
	BrokerUploadURL            string
	NetworkProperties          string
}

// Type returns TypeBrokerInfo.
func (x *BrokerInfo) Type() Type { return TypeBrokerInfo }

func (x *BrokerInfo) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.BrokerID)
	c.string(&x.BrokerURL)
	list(c, &x.PeerBrokerInfos)
	c.string(&x.BrokerName)
	c.bool(&x.SlaveBroker)
	c.bool(&x.MasterBroker)
	c.bool(&x.FaultTolerantConfiguration)
	if c.since(2) {
		c.bool(&x.DuplexConnection)
		c.bool(&x.NetworkConnection)
		c.long(&x.ConnectionID)
	}
	if c.since(3) {
		c.string(&x.BrokerUploadURL)
		c.string(&x.NetworkProperties)
	}
}

// BrokerSubscriptionInfo lists a broker's durable subscriptions for the other end of a network
// bridge.
type BrokerSubscriptionInfo struct {
	Head
	BrokerID          *BrokerID
	BrokerName        string
	SubscriptionInfos []*ConsumerInfo
}

// Type returns TypeBrokerSubscriptionInfo.
func (x *BrokerSubscriptionInfo) Type() Type { return TypeBrokerSubscriptionInfo }

func (x *BrokerSubscriptionInfo) fields(c *coder) {
	x.Head.fields(c)
	nested(c, &x.BrokerID)
	c.string(&x.BrokerName)
	list(c, &x.SubscriptionInfos)
}

// SubscriptionInfo describes a durable subscription.
type SubscriptionInfo struct {
	ClientID              string
	Destination           *Destination
	Selector              string
	SubscriptionName      string
	SubscribedDestination *Destination
	NoLocal               bool
}

// Type returns TypeSubscriptionInfo.
func (x *SubscriptionInfo) Type() Type { return TypeSubscriptionInfo }

func (x *SubscriptionInfo) fields(c *coder) {
	c.string(&x.ClientID)
	cached(c, &x.Destination)
	c.string(&x.Selector)
	c.string(&x.SubscriptionName)
	if c.since(3) {
		nested(c, &x.SubscribedDestination)
	}
	if c.since(11) {
		c.bool(&x.NoLocal)
	}
}

// NetworkBridgeFilter prevents message loops in a network of brokers.
type NetworkBridgeFilter struct {
	NetworkBrokerID *BrokerID
	MessageTTL      int32 // hop limit for messages
	ConsumerTTL     int32 // hop limit for subscriptions
}

// Type returns TypeNetworkBridgeFilter.
func (x *NetworkBridgeFilter) Type() Type { return TypeNetworkBridgeFilter }

func (x *NetworkBridgeFilter) fields(c *coder) {
	if c.since(10) {
		cached(c, &x.NetworkBrokerID)
		c.int(&x.MessageTTL)
		c.int(&x.ConsumerTTL)
		return
	}
	c.int(&x.MessageTTL) // older versions have one limit for both
	cached(c, &x.NetworkBrokerID)
	if !c.writing {
		x.ConsumerTTL = x.MessageTTL
	}
}

// DiscoveryEvent announces a discovered broker.
type DiscoveryEvent struct {
	ServiceName string
	BrokerName  string
}

// Type returns TypeDiscoveryEvent.
func (x *DiscoveryEvent) Type() Type { return TypeDiscoveryEvent }

func (x *DiscoveryEvent) fields(c *coder) {
	c.string(&x.ServiceName)
	c.string(&x.BrokerName)
}
