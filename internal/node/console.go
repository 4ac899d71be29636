package node

import (
	"cmp"
	"context"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/sitelink"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/protocol/transport"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// consoleRetry is the interval between attempts to open a console port.
const consoleRetry = 5 * time.Second

// serveConsole serves m on the console ports until ctx is done, in every role. A port that cannot
// be opened is retried and does not affect messaging. The ports without a certificate use sites for other sites.
func (n *Node) serveConsole(ctx context.Context, m *model.Model, sites *sitelink.Server) error {
	var ports sync.WaitGroup
	defer ports.Wait()
	if len(n.cfg.Console.Ports) > 0 {
		for _, warning := range web.LockedOut(n.realm.Load(), n.guard.Load()) {
			n.log.Warn(warning)
		}
	}
	for _, p := range n.cfg.Console.Ports {
		ports.Go(func() { n.serveConsolePort(ctx, p, m, sites) })
	}
	return nil
}

func (n *Node) serveConsolePort(ctx context.Context, p config.ConsolePort, m *model.Model, sites *sitelink.Server) {
	scheme := "http"
	if p.TLS != nil {
		scheme, sites = "https", nil
	}
	settings := n.consoleConfig(m)
	settings.Scheme, settings.Loopback, settings.Sites = scheme, bindsLoopback(p), sites
	s := web.New(settings)
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.Run(ctx) })
	if p.TLS != nil {
		running.Go(func() { p.TLS.Watch(ctx, n.log) })
	}
	logged := false
	for ctx.Err() == nil {
		cfg := transport.Config{Name: "console", Bind: p.Bind, Handler: s.Serve, Refusal: web.Refusal, Logger: n.log,
			MaxConnections: n.files.console + web.HealthReserve, MaxHalfOpen: max(n.files.console/2, web.HealthReserve)}
		if p.TLS != nil {
			cfg.TLS = p.TLS.Config(*cmp.Or(p.Terms, &sslcontext.Terms{}))
		}
		cfg.Proxies = n.cfg.Console.Proxies
		port := transport.New(cfg)
		at, err := port.Listen()
		if err == nil {
			n.setConsoleURL(scheme + "://" + at.String())
			n.logLine(logging.JolokiaAvailable, scheme+"://"+at.String())
			logged = false
			err = port.Serve(ctx)
			n.setConsoleURL("")
		}
		_ = port.Close()
		if ctx.Err() != nil {
			return
		}
		if !logged && err != nil {
			logged = true
			n.logConsoleError(err)
		}
		_ = timing.Sleep(ctx, consoleRetry)
	}
}

// modelOf returns the model of the node, or of what stands in for a node without a replica.
func (n *Node) modelOf(source model.Node) *model.Model {
	m := model.New(source, n.env.Now)
	m.Budget = cmp.Or(n.running.Load().messaging.Limits.Budget, m.Budget)
	return m
}

// consoleConfig returns the configuration that all ports share.
func (n *Node) consoleConfig(m *model.Model) web.Config {
	return web.Config{Model: m, Realm: n.realm.Load, Guard: n.guard.Load, Logger: n.log,
		Generated: n.generated.accepts,
		Policy:    n.cfg.Console.Policy, LatestPolicy: n.latestPolicy.Load, MaxConnections: n.files.console, Accepts: consolePorts(n.cfg.Console.Ports).accept}
}

// logConsoleError logs why a console port is closed. The level is warning if the console was
// configured explicitly.
func (n *Node) logConsoleError(err error) {
	text := "Cannot open the console port, retrying: " + err.Error()
	if n.cfg.Console.Asked {
		n.log.Warn(text)
		return
	}
	n.log.Info(text)
}

// setConsoleURL records the URL of the console for the status.
func (n *Node) setConsoleURL(url string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.console = url
}

// Serving implements model.Node.
func (n *Node) Serving() (*master.Broker, error) { return n.masterBroker() }

// Facts implements model.Node.
func (n *Node) Facts() model.Facts {
	s := n.cfg.Store
	f := model.Facts{
		BrokerID: n.brokerID(), DataDir: n.cfg.DataDir, Memory: n.cfg.MemoryLimit, Replicated: s.Replicas > 1,
		ZKAddress: strings.Join(s.ZK.Addresses, ","), ZKPath: s.ZK.Path, ZKSession: s.ZK.SessionTimeout, Bind: bind(s), Sync: strings.Join(s.Sync, ","),
		Networks: n.running.Load().cfg.Networks,
	}
	n.mu.Lock()
	f.Reign = n.mu.since
	connectors := n.mu.connectors
	n.mu.Unlock()
	for i := range n.cfg.Transports {
		t := &n.cfg.Transports[i]
		at := t.Bind
		for _, c := range connectors {
			if c.cfg.Name == t.Name {
				at = c.server.Addr().String()
			}
		}
		f.Connectors = append(f.Connectors, model.Connector{Name: t.Name, URL: t.URLScheme() + "://" + withHostname(at, s.Hostname), Protocols: t.Speaks})
	}
	return f
}

// withHostname replaces a wildcard IP address in at with hostname.
func withHostname(at, hostname string) string {
	host, port, err := net.SplitHostPort(at)
	if ip := net.ParseIP(host); err != nil || ip == nil || !ip.IsUnspecified() {
		return at
	}
	return net.JoinHostPort(hostname, port)
}
