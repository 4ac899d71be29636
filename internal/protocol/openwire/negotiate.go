package openwire

import (
	"cmp"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// promptInactivity is the inactivity duration that a cluster offers by default. A client adopts the
// smaller of the two offers, so the Java client leaves a silent node after four to six seconds. A shorter
// time would be slower: a client that finds no new master tries the silent node, and waits 30 s for it.
const promptInactivity = 2 * time.Second

// maxInitialDelay is the default of ActiveMQ's initial delay.
const maxInitialDelay = 10 * time.Second

// offeredInactivity returns the interval at which clients are asked to check the broker. 0 means never.
func (o *Options) offeredInactivity() time.Duration {
	usual := wire.DefaultInactivity
	if !o.Standalone {
		usual = min(timing.Timeout(promptInactivity), usual)
	}
	return max(0, cmp.Or(o.Inactivity, usual))
}

// patience returns how long a client may be silent. The short default offer does not apply to this
// direction, because an application can pause for much longer than a master. ActiveMQ checks once per
// interval whether data has arrived since the previous check, so it tolerates up to two intervals.
func (o *Options) patience(client wire.Options) time.Duration {
	own := cmp.Or(o.Inactivity, wire.DefaultInactivity).Milliseconds()
	return 2 * time.Duration(min(own, client.MaxInactivityDuration)) * time.Millisecond
}

// offer sends the broker's preferred wire format. Nothing else may be sent until the client's offer
// has arrived.
func (c *connection) offer() error {
	info, err := c.offered().Info()
	if err != nil {
		return err
	}
	c.send(info)
	return nil
}

func (c *connection) offered() wire.Options {
	inactivity := c.opt.offeredInactivity()
	delay := cmp.Or(c.opt.InitialDelay, min(inactivity, maxInitialDelay))
	return wire.Options{
		Version: int32(c.opt.Newest), Tight: !c.opt.Loose, Cache: !c.opt.NoCache, CacheSize: 1024, StackTrace: true, TCPNoDelay: true, MaxFrameSize: int64(c.opt.MaxFrame),
		MaxInactivityDuration: inactivity.Milliseconds(), MaxInactivityDurationInitialDelay: delay.Milliseconds(),
		ProviderName: "Quorate", ProviderVersion: c.opt.Version, PlatformDetails: "Go",
	}
}

// negotiate handles the client's WireFormatInfo. From then on, the connection uses the options that
// both sides enable.
func (c *connection) negotiate(info *wire.WireFormatInfo) error {
	if c.agreed.Version != 0 {
		return fmt.Errorf("received a second WireFormatInfo")
	}
	remote, err := info.Options()
	if err != nil {
		return err
	}
	if remote.Version < int32(c.opt.Oldest) {
		return fmt.Errorf("the client uses OpenWire version %d, but the minimum is %d (minmumWireFormatVersion)", remote.Version, c.opt.Oldest)
	}
	c.agreed = wire.Agree(c.offered(), remote)
	c.out.outgoing.quorateClient = remote.ProviderName == c.offered().ProviderName
	c.wireCache.quorateClient = c.out.outgoing.quorateClient
	c.out.outgoing.java = remote.ProviderName == "ActiveMQ"
	c.branchEnds.clientReports = reportsEveryRollback(remote)
	c.out.outgoing.noTextView = c.agreed.Version < textViewVersion
	c.reader.Use(c.agreed)
	if n, ok := c.conn.(interface{ Negotiated() }); ok {
		n.Negotiated() // end the login deadline, because the Java client logs in only when the application first uses the connection
	}
	c.Push(item{use: &c.agreed}) // applies from the next command
	// Before 5.14, ActiveMQ sent no ProviderName. The .NET and C++ clients send no MaxFrameSize.
	c.replaysAcks = remote.ProviderName == "" && remote.MaxFrameSize == 0
	if java := c.out.outgoing.java || remote.ProviderName == "" && remote.MaxFrameSize != 0; java && c.opt.ResourceID != "" {
		time.AfterFunc(loginWait, func() { c.identifyFirst(true) })
	} else {
		c.identifyFirst(false)
	}
	if idle := time.Duration(c.agreed.MaxInactivityDuration) * time.Millisecond; idle > 0 {
		c.Silence = c.opt.patience(remote)
		e := wire.NewEncoder()
		e.Use(c.agreed)
		keepAlive, err := e.Append(nil, &wire.KeepAliveInfo{})
		if err != nil {
			return err
		}
		c.Beat(idle/3, keepAlive)
	}
	return nil
}

// loginWait delays the first BrokerInfo for a Java peer that has not logged in. An application that reconnects logs in
// at once, and must not see the ID for bridges even briefly: its transaction manager would take two connections of one
// branch for different brokers, and leave one of them in that branch forever.
const loginWait = time.Second

// identifyFirst is identify, unless the client already has an ID. Any goroutine may call it.
func (c *connection) identifyFirst(mayBeBridge bool) {
	c.identified.Do(func() { c.identify(mayBeBridge) })
}

// identify sends a BrokerInfo, unless the client already has the right ID. A bridge needs
// Options.BrokerID, and an application needs Options.ResourceID. ActiveMQ's bridge reveals itself
// only after the first BrokerInfo, so a Java application that logs in after loginWait gets a second one.
func (c *connection) identify(mayBeBridge bool) {
	id := c.opt.ResourceID
	if id == "" || mayBeBridge || c.out.outgoing.quorateClient {
		id = c.opt.BrokerID
	}
	if id != c.sentBrokerID {
		c.sentBrokerID = id
		info := &wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: id}, BrokerName: c.opt.BrokerName, BrokerURL: cmp.Or(c.opt.URL, "tcp://"+c.conn.LocalAddr().String())}
		if c.out.outgoing.quorateClient && (c.opt.ResourceID != "" || c.opt.Inner) { // for bridges
			info.NetworkProperties = fmt.Sprintf("quorateCluster=%s\nquorateRecovery=%s\nquorateLineage=%s\n", c.opt.ResourceID, c.opt.Recovery, c.opt.Lineage)
		}
		c.send(info)
	}
}
