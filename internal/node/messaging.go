package node

import (
	"cmp"
	"runtime"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console/web"
)

// Messaging translates the policies, routes, limits and other messaging settings of cfg into a
// master.Config. It omits the fields that depend on the term as master. An error names the invalid
// lines of the configuration file.
func Messaging(cfg *config.Config) (master.Config, error) {
	m := &cfg.Messaging
	routes := m.Virtual
	if routes.Topics == nil { // the master would use its default
		routes.Topics = []policy.VirtualTopic{}
	}
	return master.Config{
		Name: cfg.BrokerName, Policies: m.Policies, Limits: brokerLimits(cfg), Bin: master.Bin{Keep: cfg.Usage.BinTime, Bytes: cfg.Usage.BinLimit}, Virtual: routes,
		Destinations: config.Destinations(m.Destinations), Rates: cfg.Rates,
		NoScheduler: !m.Scheduler, NoDurables: m.NoDurables, MaxRepeat: m.MaxRepeat, NoAdvisories: !m.Advisories, AdviseAnonymous: m.AdviseAnonymous, UserIDs: m.UserIDs,
		GCPeriod: m.PurgePeriod, GCSweep: m.PurgeSweep, IdleDurables: m.IdleDurables,
		Stamp: m.Stamp, Force: persistence[m.Force], TraceBytes: cmp.Or(cfg.Usage.TraceLimit, -1),
		SelectorCache: master.SelectorCache(m.SelectorCache), Statistics: master.StatisticsPlugin{Enabled: m.Statistics, DataDirectory: cfg.DataDir},
	}, m.SelectorError()
}

var persistence = map[string]master.Persistence{
	"":              master.AsSent,
	"persistent":    master.AlwaysPersistent,
	"nonPersistent": master.NeverPersistent,
}

func brokerLimits(cfg *config.Config) master.Limits {
	u, quotas := cfg.Usage, cfg.Quotas.WithDefaults(cfg.MemoryLimit)
	l := master.Limits{Memory: u.Memory, Store: u.Store, Temp: u.Temp, Transaction: u.Transaction, SendTimeout: u.FailIfNoSpaceWait}
	l.Quotas, l.Handover = &quotas, cmp.Or(u.Handover, -1)
	if cfg.MemoryLimit > 0 {
		l.Budget = budget.NewOfSize(cfg.MemoryLimit, cfg.ClientMemory())
		l.Budget.LimitMessages(cfg.LargestFrame())
	}
	if u.FailIfNoSpace {
		l.SendTimeout = -1
	}
	return l
}

// indexCache returns store.Options.Cache, so that store.cacheSize remains for blocks.
func indexCache(cfg *config.Config) int64 {
	return cfg.Store.CacheSize + limits.MemTableMemory.Of(cfg.MemoryLimit)
}

// brokerConfig returns the broker configuration for one term as master.
func (n *Node) brokerConfig(term uint64) master.Config {
	c := n.running.Load().messaging
	if n.guard.Load() != nil {
		c.Access, c.LoggedIn = n.guard.Load, n.loggedIn
	}
	c.OperatorMaySend, c.OperatorRefresher = n.operatorMaySend, n.operatorRefresher
	c.OperatorPrincipal = func(record string) *broker.Principal { return web.PrincipalOf(n.consoleConfig(nil), record) }
	c.Store, c.Spill, c.Room = n.storeForTerm(term), n.spill, n.spaceForClients
	c.History = n.history
	c.URL, c.Shards = n.brokerURL(), shardCount(runtime.GOMAXPROCS(0))
	c.Statistics.BrokerID, c.Statistics.SSL = n.brokerID(), n.connectorURL("ssl", "tcp", true)
	c.Statistics.STOMP, c.Statistics.STOMPSSL = n.connectorURL("stomp", "stomp", false), n.connectorURL("stomp+ssl", "stomp", true)
	c.Limits.InflatedSize = n.cfg.Messaging.MaxInflated
	c.Leased, c.Logger, c.Now = n.replica.Leased, n.log, n.env.Now
	if slices.ContainsFunc(n.cfg.Transports, func(t config.Connector) bool { return slices.Contains(t.Speaks, "tcp") }) {
		c.TempGrace = tempGrace
	}
	return c
}

// tempGrace is the time that OpenWire clients have after a failover to recreate their temporary
// destinations. The grace period is needed because other clients may already be sending replies to
// those destinations.
const tempGrace = 10 * time.Second

// logMessagingConfig logs one line for each messaging feature that is configured.
func (n *Node) logMessagingConfig() {
	m := &n.cfg.Messaging
	c := &n.running.Load().messaging
	set := &m.Policies
	if len(set.Entries) > 0 || set.Default != nil {
		n.log.Info("Destination policies are configured", "entries", len(set.Entries), "defaultEntry", set.Default != nil)
	}
	if len(set.Redelivery) > 0 || set.DefaultRedelivery != nil {
		n.log.Info("Redelivery policies are configured", "entries", len(set.Redelivery), "defaultEntry", set.DefaultRedelivery != nil)
	}
	n.log.Info("Virtual destinations are configured", "virtualTopics", len(c.Virtual.Topics),
		"composites", len(c.Virtual.Composites), "mirroredQueues", c.Virtual.Mirror != nil)
	if len(c.Destinations) > 0 {
		n.log.Info("Startup destinations are configured", "destinations", len(c.Destinations))
	}
	if set.Drop.Said != "" {
		n.log.Info("Dead-lettered messages are discarded", "all", set.Drop.All, "temporaryQueues", set.Drop.TempQueues,
			"temporaryTopics", set.Drop.TempTopics, "patterns", len(set.Drop.Only))
	}
	if c.GCPeriod > 0 {
		n.log.Info("Deletion of inactive destinations is enabled", "period", c.GCPeriod)
	}
	if c.Stamp.On {
		n.log.Info("The broker sets message timestamps", "futureOnly", c.Stamp.FutureOnly, "zeroExpirationOverride", c.Stamp.ZeroTTL, "ttlCeiling", c.Stamp.MaxTTL)
	}
	if m.Force != "" {
		n.log.Info("The delivery mode of all messages is forced to " + m.Force + ", regardless of the producer's setting")
	}
	if c.NoScheduler {
		n.log.Info("Scheduled delivery is disabled")
	}
	if c.NoAdvisories {
		n.log.Info("Advisory messages are disabled")
	}
	if g := n.guard.Load(); g != nil {
		n.log.Info("Client authentication is enabled", "permissions", g.Permissions != nil)
	}
}
