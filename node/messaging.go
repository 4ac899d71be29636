package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/config"
)

// Messaging translates what was configured into the words of a broker: policies,
// routes, limits and what else concerns messages. What belongs to a reign is
// left out. An error names the lines of the file that cannot be taken up.
func Messaging(cfg *config.Config) (broker.Config, error) {
	m := &cfg.Messaging
	routes, err := virtual(cfg)
	return broker.Config{
		Name: cfg.BrokerName, Policies: policies(cfg), Limits: limits(cfg), Bin: broker.Bin{Keep: cfg.Usage.BinTime, Bytes: cfg.Usage.BinLimit}, Virtual: routes,
		Destinations: destinations(m.Destinations),
		NoScheduler:  !m.Scheduler, NoDurables: m.NoDurables, MaxRepeat: m.MaxRepeat, NoAdvisories: !m.Advisories, UserIDs: m.UserIDs,
		GCPeriod: m.PurgePeriod, GCSweep: m.PurgeSweep, IdleDurables: m.IdleDurables,
		Stamp: broker.Stamp(m.Stamp), Force: persistence[m.Force], TraceBytes: cmp.Or(cfg.Usage.TraceLimit, -1),
		SelectorCache: broker.SelectorCache(m.SelectorCache), Statistics: broker.StatisticsPlugin{Enabled: m.Statistics, DataDirectory: cfg.DataDir},
	}, err
}

var persistence = map[string]broker.Persistence{
	"":              broker.AsSent,
	"persistent":    broker.AlwaysPersistent,
	"nonPersistent": broker.NeverPersistent,
}

func limits(cfg *config.Config) broker.Limits {
	u, quotas := cfg.Usage, cfg.Quotas.WithDefaults(cfg.MemoryLimit)
	l := broker.Limits{Memory: u.Memory, Store: u.Store, Temp: u.Temp, Transaction: u.Transaction, SendTimeout: u.FailIfNoSpaceWait}
	l.Quotas = &quotas
	if u.FailIfNoSpace {
		l.SendTimeout = -1
	}
	return l
}

// brokerConfig gives the configuration of the broker that serves in one reign.
func (n *Node) brokerConfig(term uint64) broker.Config {
	c := n.messaging
	if n.guard.Load() != nil {
		c.Access, c.LoggedIn = n.guard.Load, n.loggedIn
	}
	c.Store, c.Spill, c.Room = n.storeForTerm(term), n.spill, n.spaceForClients
	c.URL = n.brokerURL()
	c.Statistics.BrokerID, c.Statistics.SSL = n.id, n.connectorURL("ssl", "tcp", true)
	c.Statistics.STOMP, c.Statistics.STOMPSSL = n.connectorURL("stomp", "stomp", false), n.connectorURL("stomp+ssl", "stomp", true)
	c.Older = func() error { return checkPeerVersions(n.replica.Status()) }
	c.OlderPayloads, c.Limits.InflatedSize = payloadVersionCheck(n.replica.Status), n.cfg.Messaging.MaxInflated
	c.Leased, c.Logger, c.Now = n.replica.Leased, n.log, n.env.Now
	if slices.ContainsFunc(n.cfg.Transports, func(t config.Connector) bool { return slices.Contains(t.Speaks, "tcp") }) {
		c.TempGrace = tempGrace
	}
	return c
}

// tempGrace is how long ActiveMQ's clients may take after a failover to make their
// temporary destinations again, to which others have replies already.
const tempGrace = 10 * time.Second

// announce says what holds for messages, a line for each thing that was
// configured.
func (n *Node) logMessagingConfig() {
	m := &n.cfg.Messaging
	c := &n.messaging
	if len(m.Policies) > 0 || m.DefaultPolicy != nil {
		n.log.Info("Policies are in force", "entries", len(m.Policies), "defaultEntry", m.DefaultPolicy != nil)
	}
	if len(m.Redeliveries) > 0 || m.DefaultRedelivery != nil {
		n.log.Info("Redelivery policies are in force", "entries", len(m.Redeliveries), "defaultEntry", m.DefaultRedelivery != nil)
	}
	n.log.Info("Virtual destinations are in force", "virtualTopics", len(c.Virtual.Topics),
		"composites", len(c.Virtual.Composites), "mirroredQueues", c.Virtual.Mirror != nil)
	if len(c.Destinations) > 0 {
		n.log.Info("Destinations are there from the start", "destinations", len(c.Destinations))
	}
	if m.Drop.Line > 0 {
		n.log.Info("Dead letters are thrown away", "all", m.Drop.All, "temporaryQueues", m.Drop.TempQueues,
			"temporaryTopics", m.Drop.TempTopics, "patterns", len(m.Drop.Only))
	}
	if c.GCPeriod > 0 {
		n.log.Info("Inactive destinations are looked for", "period", c.GCPeriod)
	}
	if c.Stamp.On {
		n.log.Info("Times of messages are set by the broker", "futureOnly", c.Stamp.FutureOnly, "zeroExpirationOverride", c.Stamp.ZeroTTL, "ttlCeiling", c.Stamp.MaxTTL)
	}
	if m.Force != "" {
		n.log.Info("Every message is " + m.Force + ", whatever its sender says")
	}
	if c.NoScheduler {
		n.log.Info("Scheduled delivery is off")
	}
	if c.NoAdvisories {
		n.log.Info("Advisories are off")
	}
	if g := n.guard.Load(); g != nil {
		n.log.Info("Clients have to log in", "permissions", g.Permissions != nil)
	}
}
