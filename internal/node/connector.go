package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/protocol/amqp"
	"github.com/quorate/quorate/internal/protocol/mqtt"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/protocol/stomp"
	"github.com/quorate/quorate/internal/protocol/transport"
	"github.com/quorate/quorate/internal/protocol/websocket"
)

// A connector is a client port with its protocol handler.
type connector struct {
	cfg    config.Connector
	server *transport.Server
	set    *connectorSet
	wg     sync.WaitGroup
}

// listen binds the port of a connector. Clients wait in the kernel's accept queue until serve is
// called.
func (n *Node) listen(cfg config.Connector, set *connectorSet) (*connector, error) {
	proto, err := n.protocol(cfg, set)
	if err != nil {
		return nil, err
	}
	c := &connector{cfg: cfg, set: set, server: transport.New(transport.Config{
		Name: cfg.Name, Bind: cfg.Bind, Handler: proto.handler, Refusal: proto.refusal, MaxConnections: cfg.MaxConnections,
		Room: set.connLimit, LoginTimeout: cfg.ConnectTimeout, ReceiveBuffer: int(cfg.SocketBuffer), SendBuffer: int(cfg.SocketBuffer), Logger: n.log, TLS: n.tls(cfg),
		Proxies: cfg.Proxies, Allow: cfg.Allow, Deny: cfg.Deny,
	})}
	addr, err := c.server.Listen()
	if err != nil {
		return nil, err
	}
	n.logLine(logging.ConnectorListening, cfg.URLScheme()+"://"+addr.String())
	return c, nil
}

// tls returns the TLS configuration of a connector, or nil if the connector does not use TLS.
func (n *Node) tls(cfg config.Connector) *tls.Config {
	if cfg.TLS == nil {
		return nil
	}
	return n.cfg.SSL.Config(*cfg.TLS)
}

// A protocol is a wire protocol on a port. It consists of the connection handler, a function that
// detects the protocol from the first bytes, and the reply for clients that exceed the connection
// limit.
type protocol struct {
	handler transport.Handler
	detect  func(first []byte) (speaks, sure bool)
	refusal func(why string) []byte
}

// protocol returns the protocol of a connector. For an auto connector, the handler detects the
// protocol of each client.
func (n *Node) protocol(cfg config.Connector, set *connectorSet) (protocol, error) {
	var all []transport.Dialect
	for _, name := range cfg.Speaks {
		p, err := n.newProtocol(name, cfg, set)
		if err != nil || cfg.Scheme != "auto" {
			return p, err
		}
		handler := p.handler
		if name != "mqtt" {
			handler = func(ctx context.Context, conn net.Conn) {
				ctx, stop := set.untilClosing(ctx)
				defer stop()
				p.handler(ctx, conn)
			}
		}
		all = append(all, transport.Dialect{Begins: p.detect, Handler: handler})
	}
	return protocol{handler: transport.Detect(cfg.DetectTimeout, all...)}, nil
}

// newProtocol returns the named protocol. To add a protocol, add a case here.
func (n *Node) newProtocol(name string, cfg config.Connector, set *connectorSet) (protocol, error) {
	switch name {
	case "stomp":
		opts := n.stompOptions(cfg, set)
		return protocol{n.handler(cfg, func(ctx context.Context, conn net.Conn) error { return stomp.Serve(ctx, conn, set.broker, opts) }), stomp.Begins, stomp.Refusal}, nil
	case "ws":
		opts := n.stompOptions(cfg, set)
		opts.FrameByFrame = true
		mqttClients := n.mqttOptions(cfg, set)
		return protocol{n.handler(cfg, func(ctx context.Context, conn net.Conn) error {
			c, err := websocket.Accept(conn, n.websocketOptions(cfg))
			if client, ok := conn.(interface{ Refused(error) }); ok && errors.Is(err, websocket.ErrRefused) {
				client.Refused(err)
			}
			if err != nil {
				return err
			}
			if strings.HasPrefix(c.Protocol(), "mqtt") {
				c.Binary() // [MQTT-6.0.0-1]
				return mqtt.Serve(ctx, c, set.broker, mqttClients)
			}
			ctx, stop := set.untilClosing(ctx)
			defer stop()
			if c.Protocol() == "amqp" {
				c.Binary()
				return amqp.Serve(ctx, c, set.broker, n.amqpOptions(cfg, set))
			}
			if slices.Contains(cfg.Off, "stomp") {
				return errors.New("the client has requested no subprotocol, and STOMP is off")
			}
			return stomp.Serve(ctx, c, set.broker, opts)
		}), nil, websocket.Refusal}, nil
	case "mqtt":
		opts := n.mqttOptions(cfg, set)
		return protocol{n.handler(cfg, func(ctx context.Context, conn net.Conn) error { return mqtt.Serve(ctx, conn, set.broker, opts) }), mqtt.Begins, nil}, nil
	case "tcp":
		opts := openwire.Options{
			BrokerName: n.cfg.BrokerName, Version: n.version, Leased: set.leased, Now: n.env.Now, MaxFrame: n.maxFrame(cfg), Logger: n.log,
			Inactivity: inactivityOption(cfg.Inactivity), InitialDelay: cfg.InitialDelay, Loose: !cfg.TightEncoding, NoCache: !cfg.Cache, Newest: cfg.Version, Oldest: cfg.OldestVersion, Steal: cfg.Steal, UserIDs: n.cfg.Messaging.UserIDs,
			MaxConsumers: cfg.MaxConsumers, MaxProducers: cfg.MaxProducers, WriteTimeout: cfg.WriteTimeout, WarnOnClose: cfg.WarnOnClose, Standalone: !n.hasReplicas(),
		}
		opts.URL, opts.Cluster = n.ownURL(cfg), new(openwire.Cluster)
		set.clusterClients = append(set.clusterClients, clusterClients{cfg, opts.Cluster})
		return protocol{n.handler(cfg, func(ctx context.Context, conn net.Conn) error {
			opts := opts
			opts.ResourceID = n.brokerID()
			opts.Lineage, opts.Recovery = n.lineage()
			return openwire.Serve(ctx, conn, set.broker, opts)
		}), openwire.Begins, nil}, nil
	case "amqp":
		opts := n.amqpOptions(cfg, set)
		return protocol{n.handler(cfg, func(ctx context.Context, conn net.Conn) error { return amqp.Serve(ctx, conn, set.broker, opts) }), amqp.Begins, nil}, nil
	}
	return protocol{}, fmt.Errorf("connector %s: protocol %q is not supported: use stomp, tcp, amqp, mqtt or ws", cfg.Name, name)
}

// maxFrame returns the size in bytes of the largest message that a connector accepts.
func (n *Node) maxFrame(cfg config.Connector) int {
	return int(min(cfg.MaxFrameSize, n.cfg.LargestFrame()))
}

// inactivityOption converts a configured inactivity timeout to an option, in which 0 selects the
// default and a negative value means never.
func inactivityOption(configured *time.Duration) time.Duration {
	if configured == nil {
		return 0
	}
	return cmp.Or(*configured, -1)
}

func (n *Node) amqpOptions(cfg config.Connector, set *connectorSet) amqp.Options {
	return amqp.Options{
		BrokerName: n.cfg.BrokerName, Version: n.version, Leased: set.leased, UserIDs: n.cfg.Messaging.UserIDs, Steal: cfg.Steal, Logger: n.log,
		WithoutSASL: cfg.WithoutSASL, Inactivity: inactivityOption(&cfg.IdleTimeout), MaxFrame: int(cfg.MaxAMQPFrame), MaxMessage: n.maxFrame(cfg), Credit: cfg.ProducerCredit, Transformer: cfg.Transformer,
		MaxConsumers: cfg.MaxConsumers, MaxProducers: cfg.MaxProducers, WriteTimeout: cfg.WriteTimeout, WarnOnClose: cfg.WarnOnClose,
	}
}

func (n *Node) stompOptions(cfg config.Connector, set *connectorSet) stomp.Options {
	return stomp.Options{
		// Client libraries check this header for "ActiveMQ" before they use its extensions, such as
		// durable subscriptions.
		Server: "ActiveMQ/5.15.3 (Quorate/" + n.version + ")", Leased: set.leased, Now: n.env.Now, Grace: cfg.HeartBeatGrace, MaxBody: n.maxFrame(cfg), Logger: n.log,
		UserIDs:   n.cfg.Messaging.UserIDs,
		HeartBeat: [2]time.Duration{time.Duration(cfg.HeartBeat[0]) * time.Millisecond, time.Duration(cfg.HeartBeat[1]) * time.Millisecond},
		Steal:     cfg.Steal, MaxConsumers: cfg.MaxConsumers, WriteTimeout: cfg.WriteTimeout,
	}
}

func (n *Node) mqttOptions(cfg config.Connector, set *connectorSet) mqtt.Options {
	return mqtt.Options{
		Clients: set.mqttClientsOf(cfg),
		Leased:  set.leased, Now: n.env.Now, MaxPacket: n.maxFrame(cfg), Logger: n.log, UserIDs: n.cfg.Messaging.UserIDs,
		Refuse: cfg.KeepIDs, MaxConsumers: cfg.MaxConsumers, WriteTimeout: cfg.WriteTimeout, KeepAlive: cfg.KeepAlive,
		Prefetch: max(cfg.Prefetch, 0), VirtualTopics: cfg.VirtualTopics, DollarTopics: cfg.DollarTopics,
	}
}

// expireSessions deletes expired MQTT sessions in the background until stop is called.
func (n *Node) expireSessions(ctx context.Context, b *master.Broker) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		mqtt.ExpireSessions(ctx, b, mqtt.Options{Now: n.env.Now, Logger: n.log, Abandoned: n.cfg.Messaging.IdleDurables})
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// websocketOptions returns the WebSocket subprotocols and the allowed origins. If no origins are
// configured, all origins are allowed only if logging in requires a secret, such as a password,
// that a web page must supply. Without such a secret, any page could use the broker on behalf of
// its visitor, because a browser presents its client certificate automatically.
func (n *Node) websocketOptions(cfg config.Connector) websocket.Options {
	o := websocket.Options{Protocols: []string{"v12.stomp", "v11.stomp", "v10.stomp", "stomp", "mqtt", "mqttv3.1", "mqtt*", "amqp"},
		Origins: cfg.Origins, Names: n.hostNames}
	for _, off := range cfg.Off {
		o.Protocols = slices.DeleteFunc(o.Protocols, func(name string) bool { return strings.Contains(name, off) })
	}
	if guard := n.guard.Load(); len(o.Origins) == 0 && guard != nil && guard.NeedsPassword(cfg.TLS != nil) {
		o.Origins = []string{"*"}
	}
	return o
}

// hostNames returns the names of this machine: its own, the configured one, and those of one of its addresses.
func (n *Node) hostNames(local netip.Addr) []string {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	names, _ := net.DefaultResolver.LookupAddr(ctx, local.String()) // many addresses have no name
	own, _ := os.Hostname()                                         // an empty name matches no page
	return append(names, own, n.cfg.Store.Hostname)
}

// handler wraps serve and logs the error that ends a connection.
func (n *Node) handler(cfg config.Connector, serve func(context.Context, net.Conn) error) transport.Handler {
	return func(ctx context.Context, conn net.Conn) {
		if err := serve(ctx, conn); err != nil {
			n.log.Debug("Connection ended", "connector", cfg.Name, "remote", conn.RemoteAddr(), "error", err)
		}
	}
}

func (c *connector) serve(ctx context.Context) {
	c.set.n.logLine(logging.ConnectorStarted, c.cfg.Name)
	c.wg.Go(func() {
		if err := c.server.Serve(ctx); err != nil {
			select {
			case c.set.failed <- err:
			default:
			}
		}
	})
}

// close closes the port and all its connections, and waits for their handlers to return.
func (c *connector) close() {
	_ = c.server.Close()
	c.wg.Wait()
}
