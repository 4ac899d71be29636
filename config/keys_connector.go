package config

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// connectorKeys say where clients are accepted, and how.
var connectorKeys = []Key{
	{Name: "stomp.bind", Flag: "stomp", Env: "QUORATE_STOMP",
		Type: "address", Without: "the connectors of the file; `127.0.0.1:61613` without a file", Since: version01, set: setBind(func(t *target) *bindOverride { return &t.stomp }, "stomp"),
		Doc: "Where STOMP clients are accepted, on the master. `off` closes it. It changes the first STOMP connector of the file, or adds one."},
	{Name: "openwire.bind", Flag: "openwire", Env: "QUORATE_OPENWIRE",
		Type: "address", Without: "the connectors of the file; `127.0.0.1:61616` without a file, closed if `--stomp` is given", Since: version02, set: setBind(func(t *target) *bindOverride { return &t.openwire }, "tcp"),
		Doc: "Where ActiveMQ's own clients (JMS, OpenWire) are accepted, on the master. `off` closes it. It changes the first `tcp://` connector of the file, or adds one."},
	{Name: "openwire.addresses", Flag: "openwire-addresses", Env: "QUORATE_OPENWIRE_ADDRESSES", XML: []string{pathConnectors + "@clientAddresses"},
		Type: "list of addresses", Without: "with `updateClusterClients` the hosts of the replication links, and the port of the connector", Since: version02,
		set: setClientAddresses,
		Doc: "Where OpenWire clients reach the nodes, all of them, the same list on every node. With ports for TLS besides others, those are written as `ssl://host:port`. Clients with `failover:` are told after their login, and find every node though they know one. For address translation and Kubernetes. Ours, not ActiveMQ's."},
	{Name: "openwire.connectUrl", Flag: "openwire-connect-url", Env: "QUORATE_OPENWIRE_CONNECT_URL", XML: []string{pathConnectors + "@connectUrl"},
		Type: "address", Without: "the entry of `openwire.addresses` with this node's host name, else what a client has connected to", Since: version02,
		set: address(func(t *target) *string { return &t.cfg.OpenWire.ConnectURL }, "61616"),
		Doc: "Where OpenWire clients reach this node. Tools and other brokers show it. Ours, not ActiveMQ's."},
	{Name: "amqp.bind", Flag: "amqp", Env: "QUORATE_AMQP",
		Type: "address", Without: "the connectors of the file; closed without a file", Since: version02, set: setBind(func(t *target) *bindOverride { return &t.amqp }, "amqp"),
		Doc: "Where AMQP clients are accepted, on the master. `off` closes it. It changes the first `amqp://` connector of the file, or adds one."},
	{Name: "mqtt.bind", Flag: "mqtt", Env: "QUORATE_MQTT",
		Type: "address", Without: "the connectors of the file; closed without a file", Since: version02, set: setBind(func(t *target) *bindOverride { return &t.mqtt }, "mqtt"),
		Doc: "Where MQTT clients are accepted, on the master. `off` closes it. It changes the first `mqtt://` connector of the file, or adds one."},

	{Name: "connector.maximumConnections", XML: []string{pathOption + "maximumConnections"},
		Type: "number", Default: "0", Since: version01, set: integer(func(t *target) *int { return &t.conn.MaxConnections }, 0, math.MaxInt32),
		Doc: "Connections at a time; further ones get an error and are closed. 0: no limit but that of open files, which all connectors share."},
	{Name: "connector.maximumConsumersAllowedPerConnection", XML: []string{pathConnector + "@maximumConsumersAllowedPerConnection"},
		Type: "number", Default: "0", Since: version02, set: integer(func(t *target) *int { return &t.conn.MaxConsumers }, 0, math.MaxInt32),
		Doc: "Consumers of a connection at a time; another one gets an error. Java clients have one more than their program knows, which listens to advisories. 0: the default in [limits.md](limits.md)."},
	{Name: "connector.maximumProducersAllowedPerConnection", XML: []string{pathConnector + "@maximumProducersAllowedPerConnection"},
		Type: "number", Default: "0", Since: version02, set: integer(func(t *target) *int { return &t.conn.MaxProducers }, 0, math.MaxInt32),
		Doc: "The same for producers of OpenWire clients. STOMP has none."},
	{Name: "connector.maxFrameSize", XML: []string{pathOption + "wireFormat.maxFrameSize", pathOption + "wireFormat.maxDataLength"},
		Type: "size", Default: "100 mb", Since: version01, set: size(func(t *target) *int64 { return &t.conn.MaxFrameSize }, kib, 2*gib),
		Doc: "Largest frame that a client may send. While it arrives it is in memory, for each client that sends one."},
	{Name: "connector.connectAttemptTimeout", XML: []string{pathOption + "transport.connectAttemptTimeout"},
		Type: "duration", Default: "30s", Since: version01, set: duration(func(t *target) *time.Duration { return &t.conn.ConnectTimeout }, 0, time.Hour),
		Doc: "How long a client may take until its first frame is complete."},
	{Name: "connector.soWriteTimeout", XML: []string{pathOption + "transport.soWriteTimeout", pathOption + "soWriteTimeout"},
		Type: "duration", Default: "0", Since: version02, set: duration(func(t *target) *time.Duration { return &t.conn.WriteTimeout }, 0, 24*time.Hour),
		Doc: "A client that takes nothing for so long while something is written to it is disconnected. 0: never, a slow client costs only itself."},
	{Name: "connector.socketBufferSize", XML: []string{pathOption + "socketBufferSize", pathOption + "transport.socketBufferSize"},
		Type: "size", Default: "0", Since: version02, set: size(func(t *target) *int64 { return &t.conn.SocketBuffer }, 0, gib),
		Doc: "The system's buffer for each direction of a connection. 0: the system decides, and lets it grow with the traffic."},
	{Name: "connector.defaultHeartBeat", XML: []string{pathOption + "transport.defaultHeartBeat"},
		Type: "two numbers", Default: "0,0", Since: version01, set: setHeartBeat,
		Doc: "Heart-beat for STOMP 1.0 clients, which cannot negotiate one: milliseconds that we expect, milliseconds that we send."},
	{Name: "connector.hbGracePeriodMultiplier", XML: []string{pathOption + "transport.hbGracePeriodMultiplier"},
		Type: "factor", Default: "1.5", Since: version01, set: factor(func(t *target) *float64 { return &t.conn.HeartBeatGrace }, 1, 100),
		Doc: "A client is given up after its heart-beat interval times this."},
	{Name: "connector.maxInactivityDuration", XML: []string{pathOption + "wireFormat.maxInactivityDuration"},
		Type: "duration", Default: "30s", Since: version02, set: duration(func(t *target) *time.Duration { return &t.conn.Inactivity }, 0, 24*time.Hour),
		Doc: "How long an OpenWire connection may be silent, if the client does not want less; both sides write something in a third of it. 0: for ever. STOMP has heart-beats."},
	{Name: "connector.maxInactivityDurationInitalDelay", XML: []string{pathOption + "wireFormat.maxInactivityDurationInitalDelay"},
		Type: "duration", Default: "10s", Since: version02, set: duration(func(t *target) *time.Duration { return &t.conn.InitialDelay }, 0, 24*time.Hour),
		Doc: "How long an OpenWire client may wait before it looks for silence, if it does not want less. It is spelled so."},
	{Name: "connector.useInactivityMonitor", XML: []string{pathOption + "transport.useInactivityMonitor", pathOption + "useInactivityMonitor"},
		Type: "true or false", Default: "true", Since: version02, set: boolean(func(t *target) *bool { return &t.conn.monitored }),
		Doc: "`false` is a `maxInactivityDuration` of 0."},
	{Name: "connector.tightEncodingEnabled", XML: []string{pathOption + "wireFormat.tightEncodingEnabled"},
		Type: "true or false", Default: "true", Since: version02, set: boolean(func(t *target) *bool { return &t.conn.TightEncoding }),
		Doc: "Whether OpenWire clients may use the shorter encoding."},
	{Name: "connector.cacheEnabled", XML: []string{pathOption + "wireFormat.cacheEnabled"},
		Type: "true or false", Default: "true", Since: version02, set: boolean(func(t *target) *bool { return &t.conn.Cache }),
		Doc: "Whether OpenWire clients may refer to what was sent before."},
	{Name: "connector.version", XML: []string{pathOption + "wireFormat.version"},
		Type: "number", Default: "12", Since: version02, set: integer(func(t *target) *int { return &t.conn.Version }, 1, math.MaxInt32),
		Doc: "Highest version of OpenWire that is spoken."},
	{Name: "connector.minmumWireFormatVersion", XML: []string{pathOption + "minmumWireFormatVersion", pathOption + "transport.minmumWireFormatVersion"},
		Type: "number", Default: "0", Since: version02, set: integer(func(t *target) *int { return &t.conn.OldestVersion }, 0, math.MaxInt32),
		Doc: "Clients whose highest version of OpenWire is lower are refused. It is spelled so."},
	{Name: "connector.warnOnRemoteClose", XML: []string{pathConnector + "@warnOnRemoteClose"},
		Type: "true or false", Default: "false", Since: version02, set: boolean(func(t *target) *bool { return &t.conn.WarnOnClose }),
		Doc: "Whether the log tells of OpenWire clients that close their connection without a farewell."},
	{Name: "connector.protocols", XML: []string{pathOption + "auto.protocols"},
		Type: "list of words", Without: "all", Since: version02, set: setProtocols,
		Doc: "What an `auto://` connector speaks: `default`, which is OpenWire, `stomp`, `amqp` and `mqtt`."},
	{Name: "connector.protocolDetectionTimeOut", XML: []string{pathOption + "protocolDetectionTimeOut"},
		Type: "duration", Default: "30s", Since: version02, set: duration(func(t *target) *time.Duration { return &t.conn.DetectTimeout }, 0, time.Hour),
		Doc: "How long a client of an `auto://` connector may take until its protocol is known."},
	{Name: "connector.allowedOrigins", XML: []string{pathOption + "allowedOrigins", pathOption + "transport.allowedOrigins"},
		Type: "list of words", Without: "all if users log in with a password or token, else those of the node's own host", Since: version02, set: setOrigins,
		Doc: "Whose web pages may connect to a `ws://` connector: `https://shop.example`, or `shop.example` for all its ports; `*` is everybody. Ours, not ActiveMQ's."},
	{Name: "connector.updateClusterClients", XML: []string{pathConnector + "@updateClusterClients"},
		Type: "true or false", Default: "false", Since: version02, set: boolean(func(t *target) *bool { return &t.conn.UpdateClients }),
		Doc: "Whether OpenWire clients are told where all nodes are, after their login and after each change. See `openwire.addresses`. Clients of MQTT 5 are told where the next master is, by the `hostname` of that node."},
	{Name: "connector.allowLinkStealing", XML: []string{pathConnector + "@allowLinkStealing", pathOption + "allowLinkStealing"},
		Type: "true or false", Without: "`true` for MQTT, else `false`", Since: version02, set: setStealing,
		Doc: "Whether a client whose client id is in use ends the other connection, instead of being refused."},

	{Name: "connector.defaultKeepAlive", XML: []string{pathOption + "transport.defaultKeepAlive"},
		Type: "duration", Default: "0", Since: version02, set: duration(func(t *target) *time.Duration { return &t.conn.KeepAlive }, 0, 24*time.Hour),
		Doc: "Keep-alive of MQTT clients that want none. One that is silent for one and a half times as long is disconnected. 0: never."},
	{Name: "connector.subscriptionStrategy", XML: []string{pathOption + "transport.subscriptionStrategy"},
		Type: "word", Default: "mqtt-default-subscriptions", Since: version02, set: setStrategy,
		Doc: "What the subscriptions of lasting MQTT sessions are: durable subscriptions of topics, or with `mqtt-virtual-topic-subscriptions` queues of virtual topics."},
	{Name: "connector.activeMQSubscriptionPrefetch", XML: []string{pathOption + "transport.activeMQSubscriptionPrefetch"},
		Type: "number", Without: "the prefetch of the destination's policy", Since: version02, set: integer(func(t *target) *int { return &t.conn.Prefetch }, -1, math.MaxUint16),
		Doc: "How many messages of a subscription an MQTT client may have that it has not acknowledged."},
	{Name: "connector.publishDollarTopics", XML: []string{pathOption + "transport.publishDollarTopics"},
		Type: "true or false", Default: "false", Since: version02, set: boolean(func(t *target) *bool { return &t.conn.DollarTopics }),
		Doc: "Whether MQTT clients may publish to topics whose names begin with `$`. Else such messages are dropped."},
}

// A given address is one that a flag or a variable gives a connector.
type bindOverride struct {
	bind   string // "": none was given
	off    bool
	secure bool // it asks for TLS
}

// setBind takes the address of a protocol from outside the file, or "off".
func setBind(field func(*target) *bindOverride, scheme string) setter {
	return func(t *target, s string) (string, error) {
		if slices.Contains([]string{"off", "none", "no", "false", "disabled"}, strings.ToLower(strings.TrimSpace(s))) {
			*field(t) = bindOverride{off: true}
			return "", nil
		}
		o := bindOverride{}
		port := protocols[scheme].port
		if written, rest, ok := strings.Cut(s, "://"); ok {
			var plain string
			if plain, o.secure = withoutTLS(strings.ToLower(strings.TrimSpace(written))); o.secure {
				s, port = plain+"://"+rest, protocols[scheme].securePort
			}
		}
		var err error
		if o.bind, err = hostPort(s, port); err != nil {
			return "", fmt.Errorf("%w, or off", err)
		}
		*field(t) = o
		return "", nil
	}
}

// setStealing takes whether client ids are taken from other connections. What is not written is
// up to the protocol.
func setStealing(t *target, s string) (string, error) {
	steal, err := parseBool(s)
	if err == nil {
		t.conn.Steal, t.conn.KeepIDs = steal, !steal
	}
	return "", err
}

// setStrategy takes one of ActiveMQ's subscription strategies.
func setStrategy(t *target, s string) (string, error) {
	switch s = strings.TrimSpace(s); s {
	case "mqtt-default-subscriptions", "mqtt-virtual-topic-subscriptions":
		t.conn.VirtualTopics = s == "mqtt-virtual-topic-subscriptions"
		return "", nil
	}
	return "", fmt.Errorf("%q is no subscription strategy: want mqtt-default-subscriptions or mqtt-virtual-topic-subscriptions", clip(s))
}

// setOrigins takes whose pages may connect.
func setOrigins(t *target, s string) (string, error) {
	t.conn.Origins = parseList(s)
	if t.conn.Scheme != "ws" {
		return "it is for ws://: browsers cannot speak what this connector does", nil
	}
	return "", nil
}

// setClientAddresses takes the addresses of nodes, some of which may be for TLS.
func setClientAddresses(t *target, s string) (string, error) {
	var plain, secure []string
	for _, one := range splitHosts(s) {
		if rest, ok := strings.CutPrefix(strings.ToLower(one), "ssl://"); ok {
			secure = append(secure, rest)
		} else {
			plain = append(plain, one)
		}
	}
	o := &t.cfg.OpenWire
	var err error
	if o.SecureAddresses, err = nil, nil; secure != nil {
		o.SecureAddresses, err = parseHosts(strings.Join(secure, ","), "61617")
	}
	if o.Addresses = nil; err == nil && (plain != nil || secure == nil) {
		o.Addresses, err = parseHosts(strings.Join(plain, ","), "61616")
	}
	return "", err
}

// setProtocols takes ActiveMQ's names of what an auto connector speaks.
func setProtocols(t *target, s string) (string, error) {
	if t.conn.Scheme != "auto" {
		return "it is for auto://, and this connector speaks one protocol", nil
	}
	t.conn.Speaks = nil
	var others []string
	for name := range strings.SplitSeq(s, ",") {
		switch name = strings.TrimSpace(name); name {
		case "default", "openwire":
			t.conn.Speaks = append(t.conn.Speaks, "tcp")
		case "stomp", "amqp", "mqtt":
			t.conn.Speaks = append(t.conn.Speaks, name)
		default:
			others = append(others, name)
		}
	}
	slices.Sort(t.conn.Speaks)
	t.conn.Speaks = slices.Compact(t.conn.Speaks)
	switch {
	case len(t.conn.Speaks) == 0:
		return "none of them is served: the port stays closed", nil
	case len(others) > 0:
		return strings.Join(others, ", ") + " is not served by this version", nil
	}
	return "", nil
}
