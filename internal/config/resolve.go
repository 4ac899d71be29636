package config

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

// resolve computes and validates the settings that depend on several keys.
func (l *loader) resolve() error {
	cfg := l.target.cfg
	if cfg.DataDir == "" {
		cfg.DataDir = l.dataDirectory()
	}
	if cfg.Store.Dir == "" {
		cfg.Store.Dir = filepath.Join(cfg.DataDir, "store")
	}
	l.report.relativeStore = !filepath.IsAbs(cfg.Store.Dir)
	if cfg.AdminSocket == "" {
		cfg.AdminSocket = filepath.Join(cfg.DataDir, "quorate.sock")
	}
	if cfg.PIDFile == "" {
		cfg.PIDFile = filepath.Join(cfg.DataDir, "quorate.pid")
	}
	if cfg.Audit.File == "" {
		cfg.Audit.File = filepath.Join(cfg.DataDir, "audit.log")
	}
	if cfg.PIDCopy, _ = l.env("ACTIVEMQ_PIDFILE"); cfg.PIDCopy == "" && cfg.File != "" {
		cfg.PIDCopy = filepath.Join(cfg.DataDir, "activemq.pid")
	}
	for _, path := range []*string{&cfg.DataDir, &cfg.Store.Dir, &cfg.AdminSocket, &cfg.PIDFile, &cfg.PIDCopy, &cfg.Log.File, &cfg.Audit.File} {
		if *path == "" {
			continue
		}
		abs, err := filepath.Abs(*path)
		if err != nil {
			return fmt.Errorf("configuration: %w", err)
		}
		*path = abs
	}
	l.election()
	l.address()
	l.preferred()
	l.checkReplicationTLS()
	l.connectors()
	l.networks()
	l.console()
	l.environmentLogins()
	l.limits()
	l.policies()
	l.routing()
	l.resolveAccess()
	l.limitAnonymousUser()
	return nil
}

// StoreIsRelative reports whether Store.Dir was resolved against the working directory.
func (c *Config) StoreIsRelative() bool { return c.report != nil && c.report.relativeStore }

// election resolves the election mode and the number of nodes.
func (l *loader) election() {
	s := &l.target.cfg.Store
	zk, peers := l.precedence("store.zkAddress"), l.precedence("store.peers")
	switch {
	case zk > 0 && zk == peers:
		l.amend("store.peers", Refused, "zkAddress is also set: a cluster uses either ZooKeeper or peers, not both")
		return
	case peers > zk:
		s.Election, s.ZK.Addresses = Peers, nil
	case zk > 0:
		s.Election, s.Peers = ZooKeeper, nil
	case s.Adapter == "replicatedLevelDB":
		s.Election, s.ZK.Addresses = ZooKeeper, []string{"127.0.0.1:2181"}
	default:
		s.Election = Alone
	}
	if s.Election == ZooKeeper {
		l.zkPath(&s.ZK)
	}
	l.replicas(s)
	if s.Replicas == 1 && zk > 0 && zk >= l.precedence("store.replicas") && s.Election == ZooKeeper {
		l.amend("store.replicas", Refused, "a single node does not use zkAddress, and a second node with these settings would be a second master: set replicas to the number of nodes, or remove zkAddress")
		return
	}
	if s.Replicas == 1 && s.Election == Peers {
		l.warn("store.peers", "the list has only one node, so this node runs as a standalone master")
	}
	if s.Replicas == 1 && s.Election != Alone {
		l.amend("store.replicas", Mapped, "a single node elects itself and contacts no other node")
		s.Election, s.Peers, s.ZK.Addresses = Alone, nil, nil
	}
}

func (l *loader) replicas(s *Store) {
	given := s.Replicas != 0
	switch {
	case s.Election == Peers && given && s.Replicas != len(s.Peers):
		l.amend("store.replicas", Refused, fmt.Sprintf("peers names %d nodes: replicas must be the same number", len(s.Peers)))
	case s.Election == Peers:
		s.Replicas = len(s.Peers)
	case s.Election == ZooKeeper && !given:
		s.Replicas = 3
	case s.Election == Alone && s.Replicas > 1:
		l.amend("store.replicas", Refused, "the nodes cannot find each other: set zkAddress (--zk) or peers (--peers)")
	case !given:
		s.Replicas = 1
	}
	if s.Replicas > 15 {
		l.amend("store.peers", Refused, fmt.Sprintf("%d nodes: at most 15 are supported", s.Replicas))
	}
	if s.Replicas%2 == 0 && s.Replicas > 0 {
		l.warn("store.replicas", fmt.Sprintf("a cluster of %d tolerates the loss of %d, the same as a cluster of %d: use an odd number of nodes",
			s.Replicas, s.Replicas-s.Quorum(), s.Replicas-1))
		l.last("store.replicas").Observable = true
	}
}

// address resolves the listen address and the advertised host name for replication.
func (l *loader) address() {
	s := &l.target.cfg.Store
	if s.Election == Peers {
		l.findSelf(s)
	} else {
		s.Self = ""
	}
	if s.Bind == "" {
		switch s.Election {
		case Peers:
			s.Bind = s.Self
		case ZooKeeper:
			s.Bind = "0.0.0.0:61619"
		}
	}
	if s.Hostname == "" {
		s.Hostname = l.hostname(s)
	}
	if s.Election == ZooKeeper && isLoopback(s.Hostname+":0") && slices.ContainsFunc(s.ZK.Addresses, func(a string) bool { return !isLoopback(a) }) {
		l.warn("store.hostname", fmt.Sprintf("%s is a loopback address, so nodes on other machines cannot reach this node", s.Hostname))
	}
}

func (l *loader) hostname(s *Store) string {
	for _, a := range []string{s.ConnectURL, s.Self, s.Bind} {
		host, _, err := net.SplitHostPort(a)
		if err != nil || host == "" {
			continue
		}
		if ip := net.ParseIP(host); ip == nil || !ip.IsUnspecified() {
			return host
		}
	}
	if name, err := os.Hostname(); err == nil && name != "" {
		return name
	}
	return "localhost"
}

// findSelf finds this node's entry in the list of peers.
func (l *loader) findSelf(s *Store) {
	if len(s.Peers) == 0 { // the list was refused
		return
	}
	if s.Self != "" {
		for _, p := range s.Peers {
			if p == s.Self {
				return
			}
		}
		l.amend("store.self", Refused, "not one of the peers "+strings.Join(s.Peers, ", "))
		return
	}
	var candidates []string
	_, bindPort, _ := net.SplitHostPort(s.Bind)
	for _, p := range s.Peers {
		switch _, port, _ := net.SplitHostPort(p); {
		case p == s.Bind:
			s.Self = p
			return
		case bindPort == "" || port == bindPort:
			candidates = append(candidates, p)
		}
	}
	local := localHosts(s.Hostname)
	matching := withHost(candidates, func(host string) bool { return local[strings.ToLower(host)] })
	if len(matching) == 0 && s.Hostname == "" && l.src.LookupHost != nil { // a full name or an alias of this machine
		isLocal := func(address string) bool { return local[address] || net.ParseIP(address).IsLoopback() }
		matching = withHost(candidates, func(host string) bool {
			return net.ParseIP(host) == nil && slices.ContainsFunc(l.src.LookupHost(host), isLocal)
		})
	}
	if len(matching) != 1 {
		l.amend("store.peers", Refused, "cannot determine which of the peers is this node: set self, --self or QUORATE_SELF to its entry")
		return
	}
	s.Self = matching[0]
}

// withHost returns the addresses whose hosts keep accepts.
func withHost(addresses []string, keep func(host string) bool) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(a string) bool {
		host, _, _ := net.SplitHostPort(a)
		return !keep(host)
	})
}

// localHosts returns the names and addresses of this machine.
func localHosts(hostname string) map[string]bool {
	hosts := map[string]bool{"localhost": true}
	if hostname != "" {
		hosts[strings.ToLower(hostname)] = true
		return hosts
	}
	if name, err := os.Hostname(); err == nil {
		hosts[strings.ToLower(name)] = true
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return hosts
	}
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok {
			hosts[n.IP.String()] = true
		}
	}
	return hosts
}

func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// PlainPorts returns the addresses of the connectors and the console that other machines can use without TLS.
func (c *Config) PlainPorts() (addresses []string) {
	for _, t := range c.Transports {
		if t.TLS == nil {
			addresses = append(addresses, t.Bind)
		}
	}
	refusesPlain := c.Console.Policy != nil && c.Console.Policy.RequireTLS
	for _, p := range c.Console.Ports {
		if p.TLS == nil && !refusesPlain {
			addresses = append(addresses, p.Bind)
		}
	}
	return slices.DeleteFunc(addresses, isLoopback)
}

// connectors resolves the client ports and checks them for conflicts.
func (l *loader) connectors() {
	cfg := l.target.cfg
	implicit := false                                         // the OpenWire connector was added by default
	if l.props == nil && l.target.stomp == (bindOverride{}) { // no file
		l.target.stomp.bind = "127.0.0.1:61613"
		if l.target.openwire == (bindOverride{}) {
			l.target.openwire.bind, implicit = "127.0.0.1:61616", true
		}
	}
	l.rebind("stomp", l.target.stomp)
	l.rebind("tcp", l.target.openwire)
	l.rebind("amqp", l.target.amqp)
	l.rebind("mqtt", l.target.mqtt)
	if implicit {
		cfg.Transports[len(cfg.Transports)-1].Optional = true
	}
	l.resolveTLS()
	// STOMP connectors come first, because Quorate's own commands use STOMP and pick the first
	// connector.
	slices.SortStableFunc(cfg.Transports, func(a, b Connector) int { return cmp.Or(a.rank()-b.rank(), slices.Compare(a.Speaks, b.Speaks)) })
	if l.props != nil && len(cfg.Transports) == 0 && !l.target.stomp.off && len(l.report.Refused()) == 0 {
		l.report.add(Finding{What: "no connector", Warning: true,
			Reason: "the file has no transportConnector with a supported protocol, so no client can connect: add <transportConnector uri=\"tcp://0.0.0.0:61616\"/> to <transportConnectors>, or use --openwire"})
	}
	type listener struct{ bind, name string }
	var taken []listener
	if s := cfg.Store; s.Bind != "" && s.Election != Alone {
		taken = append(taken, listener{s.Bind, "the replication port"})
	}
	for _, c := range cfg.Transports {
		for _, other := range taken {
			if collide(c.Bind, other.bind) {
				l.report.add(Finding{What: fmt.Sprintf("transportConnector uri=%q", clip(c.URI)), Verdict: Refused,
					Reason: fmt.Sprintf("%s is already used by %s, at %s", c.Bind, other.name, other.bind)})
				break
			}
		}
		taken = append(taken, listener{c.Bind, "connector " + c.Name})
	}
}

// rank orders connectors by their suitability for Quorate's own commands. Lower is better.
func (c *Connector) rank() int {
	switch {
	case !slices.Contains(c.Speaks, "stomp"):
		return 2
	case c.TLS != nil:
		return 1
	}
	return 0
}

// rebind applies the address from a flag or a variable to the first connector of a protocol.
func (l *loader) rebind(scheme string, to bindOverride) {
	cfg := l.target.cfg
	if to == (bindOverride{}) {
		return
	}
	if to.off {
		for i := range cfg.Transports {
			c := &cfg.Transports[i]
			c.Speaks = slices.DeleteFunc(slices.Clone(c.Speaks), func(s string) bool { return s == scheme })
			if c.Scheme == "ws" && scheme != "tcp" {
				c.Off = append(c.Off, scheme)
			}
		}
		cfg.Transports = slices.DeleteFunc(cfg.Transports, func(c Connector) bool { return len(c.Speaks) == 0 || len(c.Off) == 3 }) // STOMP, AMQP and MQTT
		return
	}
	i := slices.IndexFunc(cfg.Transports, func(c Connector) bool { return c.Scheme == scheme && to.secure == (c.TLS != nil) })
	if i < 0 && !to.secure { // a plain address does not disable the connector's TLS
		i = slices.IndexFunc(cfg.Transports, func(c Connector) bool { return c.Scheme == scheme })
	}
	if i < 0 {
		i = len(cfg.Transports)
		c := newConnector(protocols[scheme].name, scheme)
		if to.secure {
			c.TLS = &sslcontext.Terms{}
			c.Name = c.URLScheme()
		}
		cfg.Transports = append(cfg.Transports, c)
	}
	cfg.Transports[i].tlsRequired = to.secure
	l.checkHostOption(&cfg.Transports[i], to.query)
	cfg.Transports[i].Bind, cfg.Transports[i].URI = to.bind, cfg.Transports[i].URLScheme()+"://"+to.bind
}

// limits turns percentages into bytes.
func (l *loader) limits() {
	cfg, p := l.target.cfg, l.target.percents
	if cfg.granted = cgroupMemoryLimit("/"); cfg.MemoryLimit == 0 {
		cfg.MemoryLimit = memoryLimit(l.heap, cfg.granted)
	}
	l.reportOverriddenHeap()
	l.divideMemory()
	for _, u := range []struct {
		key     string
		percent *int
		limit   *int64
	}{{"usage.memory", &p.memory, &cfg.Usage.Memory}, {"usage.store", &p.store, &cfg.Usage.Store}, {"usage.temp", &p.temp, &cfg.Usage.Temp}} {
		if *u.percent > 0 && l.precedence(u.key) > l.precedence(u.key+"Percent") {
			*u.percent = 0 // a size from a flag or variable overrides the file's percentage
			l.amend(u.key+"Percent", Ignored, l.last(u.key).name()+" takes precedence")
		}
		if *u.limit == 0 && *u.percent == 0 {
			*u.percent = 100
		}
	}
	l.report.written.percents, l.report.written.heap = p, l.heap
	if p.memory > 0 {
		cfg.Usage.Memory = min(cfg.MemoryLimit/100*int64(p.memory), cfg.MemoryLimit/4)
	}
	disk := diskSize(cfg.Store.Dir)
	if disk == 0 { // unknown disk size: use the limits in bytes
		cfg.Usage.Store, cfg.Usage.Temp = cmp.Or(cfg.Usage.Store, 100*gib), cmp.Or(cfg.Usage.Temp, 50*gib)
		return
	}
	l.logSizes(disk)
	if p.store > 0 {
		cfg.Usage.Store = disk / 100 * int64(p.store)
	}
	if p.temp > 0 {
		cfg.Usage.Temp = disk / 100 * int64(p.temp)
	}
}

// logSizes scales the default log sizes down on a small disk, so that space remains for messages.
// The log then takes at most a sixteenth of the disk. Configured sizes are not changed.
func (l *loader) logSizes(disk int64) {
	s := &l.target.cfg.Store
	for _, size := range []struct {
		key           string
		value         *int64
		part, minimum int64
	}{
		{"store.logLimit", &s.LogLimit, disk / 16, 4 * mib},
		{"store.segmentSize", &s.SegmentSize, disk / 64, mib},
		{"store.generationSize", &s.GenerationSize, disk / 64, mib},
	} {
		if l.precedence(size.key) == 0 {
			*size.value = min(*size.value, max(size.part, size.minimum))
		}
	}
}

// precedence returns the source of a key's value: 0 for the default, 1 for the file, 2 for the
// environment and 3 for a flag.
func (l *loader) precedence(key string) int {
	f := l.last(key)
	switch {
	case f == nil:
		return 0
	case f.Line > 0:
		return 1
	case strings.HasPrefix(f.What, "--"):
		return 3
	}
	return 2
}

// amend changes the verdict on a key. If the key has its default, amend adds a finding.
func (l *loader) amend(key string, v Verdict, reason string) {
	f := l.last(key)
	if f == nil {
		l.report.add(Finding{What: key[strings.IndexByte(key, '.')+1:], Verdict: v, Reason: reason, key: key})
		return
	}
	if f.Verdict != Refused {
		f.Verdict, f.Reason = v, reason
	}
}

// warn adds a warning to the finding of a key and keeps its verdict.
func (l *loader) warn(key, reason string) {
	f := l.last(key)
	if f == nil {
		l.report.add(Finding{What: key[strings.IndexByte(key, '.')+1:], Warning: true, Reason: reason, key: key})
		return
	}
	if f.Verdict != Refused {
		f.Warning, f.Reason = true, reason
	}
}
