package config

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// connectorKeys configure the client ports.
var connectorKeys = []Key{
	{Name: "stomp.bind", Flag: "stomp", Env: "QUORATE_STOMP",
		Type: "address", Without: "the connectors in the file; `127.0.0.1:61613` without a file", set: setBind(func(t *target) *bindOverride { return &t.stomp }, "stomp"),
		Doc: "Listen address for STOMP clients, or `off`. By default, only the master accepts clients. The setting changes the first STOMP connector in the file, or adds a connector."},
	{Name: "openwire.bind", Flag: "openwire", Env: "QUORATE_OPENWIRE",
		Type: "address", Without: "the connectors in the file; `127.0.0.1:61616` without a file, unless `--stomp` is set", set: setBind(func(t *target) *bindOverride { return &t.openwire }, "tcp"),
		Doc: "Listen address for OpenWire (JMS) clients, or `off`. By default, only the master accepts clients. The setting changes the first `tcp://` connector in the file, or adds a connector."},
	{Name: "openwire.addresses", Flag: "openwire-addresses", Env: "QUORATE_OPENWIRE_ADDRESSES", XML: []string{pathConnectors + "@clientAddresses"},
		Type: "list of addresses", Without: "with `updateClusterClients`, the replication hosts and the port of the connector",
		set: setClientAddresses,
		Doc: "Addresses at which OpenWire clients reach all nodes. The list must be the same on every node. If there are both plain and TLS ports, write the TLS ports as `ssl://host:port`. `failover:` clients receive the list after they log in, so their URL needs only one node. Use this setting with address translation and on Kubernetes. Quorate only."},
	{Name: "openwire.connectUrl", Flag: "openwire-connect-url", Env: "QUORATE_OPENWIRE_CONNECT_URL", XML: []string{pathConnectors + "@connectUrl"},
		Type: "address", Without: "the entry of `openwire.addresses` with this node's host name; otherwise the address that the client connected to",
		set: address(func(t *target) *string { return &t.cfg.OpenWire.ConnectURL }, "61616"),
		Doc: "Address at which OpenWire clients reach this node. Tools and other brokers display it. Quorate only."},
	{Name: "amqp.bind", Flag: "amqp", Env: "QUORATE_AMQP",
		Type: "address", Without: "the connectors in the file; closed without a file", set: setBind(func(t *target) *bindOverride { return &t.amqp }, "amqp"),
		Doc: "Listen address for AMQP clients, or `off`. By default, only the master accepts clients. The setting changes the first `amqp://` connector in the file, or adds a connector."},
	{Name: "mqtt.bind", Flag: "mqtt", Env: "QUORATE_MQTT",
		Type: "address", Without: "the connectors in the file; closed without a file", set: setBind(func(t *target) *bindOverride { return &t.mqtt }, "mqtt"),
		Doc: "Listen address for MQTT clients, or `off`. By default, only the master accepts clients. The setting changes the first `mqtt://` connector in the file, or adds a connector."},

	{Name: "connector.maximumConnections", XML: []string{pathOption + "maximumConnections"},
		Type: "number", Default: "0", set: minusOneAsZero(integer(func(t *target) *int { return &t.conn.MaxConnections }, 0, math.MaxInt32)),
		Doc: "Maximum number of open connections. Further connections receive an error and are closed. With 0, only the limit on open files applies, which all connectors share."},
	{Name: "connector.maximumConsumersAllowedPerConnection", XML: []string{pathConnector + "@maximumConsumersAllowedPerConnection"},
		Type: "number", Default: "0", set: integer(func(t *target) *int { return &t.conn.MaxConsumers }, 0, math.MaxInt32),
		Doc: "Maximum number of consumers per connection. A further consumer receives an error. Java clients open one extra consumer for advisories. 0 selects the default in [limits.md](limits.md)."},
	{Name: "connector.maximumProducersAllowedPerConnection", XML: []string{pathConnector + "@maximumProducersAllowedPerConnection"},
		Type: "number", Default: "0", set: integer(func(t *target) *int { return &t.conn.MaxProducers }, 0, math.MaxInt32),
		Doc: "Maximum number of producers per OpenWire or AMQP connection. A STOMP connection has at most one. 0 selects the default in [limits.md](limits.md)."},
	{Name: "connector.maxFrameSize", XML: []string{pathOption + "wireFormat.maxFrameSize", pathOption + "wireFormat.maxDataLength"},
		Type: "size", Default: "100 mb", set: size(func(t *target) *int64 { return &t.conn.MaxFrameSize }, kib, 2*gib),
		Doc: "Maximum size of a frame from a client. Each incoming frame is held in memory while it is received. A node with little memory has a [lower limit](limits.md)."},
	{Name: "connector.connectAttemptTimeout", XML: []string{pathOption + "transport.connectAttemptTimeout"},
		Type: "duration", Default: "30s", set: duration(func(t *target) *time.Duration { return &t.conn.ConnectTimeout }, 0, time.Hour),
		Doc: "Time limit for a client to send its first complete frame."},
	{Name: "connector.soWriteTimeout", XML: []string{pathOption + "transport.soWriteTimeout", pathOption + "soWriteTimeout"},
		Type: "duration", Default: "0", set: duration(func(t *target) *time.Duration { return &t.conn.WriteTimeout }, 0, 24*time.Hour),
		Doc: "How long a write to a client may make no progress before the client is disconnected. 0 disables the timeout; a slow client does not affect other clients."},
	{Name: "connector.socketBufferSize", XML: []string{pathOption + "socketBufferSize", pathOption + "transport.socketBufferSize"},
		Type: "size", Default: "0", set: size(func(t *target) *int64 { return &t.conn.SocketBuffer }, 0, gib),
		Doc: "Size of the socket's send buffer and receive buffer. With 0, the operating system adjusts the buffers to the traffic."},
	{Name: "connector.defaultHeartBeat", XML: []string{pathOption + "transport.defaultHeartBeat"},
		Type: "two numbers", Default: "0,0", set: setHeartBeat,
		Doc: "Heart-beat for STOMP clients that send no `heart-beat` header, such as STOMP 1.0 clients. The two numbers are the interval that the broker expects and the interval at which it sends, in milliseconds."},
	{Name: "connector.hbGracePeriodMultiplier", XML: []string{pathOption + "transport.hbGracePeriodMultiplier"},
		Type: "factor", Default: "1", set: factor(func(t *target) *float64 { return &t.conn.HeartBeatGrace }, 1, 100),
		Doc: "A STOMP client is disconnected after it has been silent for three heart-beat intervals times this factor."},
	{Name: "connector.maxInactivityDuration", XML: []string{pathOption + "wireFormat.maxInactivityDuration"},
		Type: "duration", Without: "2s for a silent node of a cluster, and otherwise 30s", set: duration(newInactivity, 0, 24*time.Hour),
		Doc: "The broker disconnects an OpenWire client after twice this time of silence. The Java client leaves a silent broker after two to three times this time. A client can request a shorter time. Each side sends data at least once in every third of this time. 0 disables both timeouts. STOMP uses heart-beats instead."},
	{Name: "connector.maxInactivityDurationInitalDelay", XML: []string{pathOption + "wireFormat.maxInactivityDurationInitalDelay"},
		Type: "duration", Without: "`maxInactivityDuration`, but at most 10s", set: duration(func(t *target) *time.Duration { return &t.conn.InitialDelay }, 0, 24*time.Hour),
		Doc: "How long an OpenWire client waits before it starts to check for inactivity. A client can request a shorter time. The misspelling is ActiveMQ's."},
	{Name: "connector.useInactivityMonitor", XML: []string{pathOption + "transport.useInactivityMonitor", pathOption + "useInactivityMonitor"},
		Type: "true or false", Default: "true", set: boolean(func(t *target) *bool { return &t.conn.monitored }),
		Doc: "`false` has the same effect as a `maxInactivityDuration` of 0."},
	{Name: "connector.tightEncodingEnabled", XML: []string{pathOption + "wireFormat.tightEncodingEnabled"},
		Type: "true or false", Default: "true", set: boolean(func(t *target) *bool { return &t.conn.TightEncoding }),
		Doc: "Whether OpenWire clients may use the compact (tight) encoding."},
	{Name: "connector.cacheEnabled", XML: []string{pathOption + "wireFormat.cacheEnabled"},
		Type: "true or false", Default: "true", set: boolean(func(t *target) *bool { return &t.conn.Cache }),
		Doc: "Whether OpenWire clients may use the marshalling cache, which replaces repeated objects with references."},
	{Name: "connector.version", XML: []string{pathOption + "wireFormat.version"},
		Type: "number", Default: "12", set: integer(func(t *target) *int { return &t.conn.Version }, 1, math.MaxInt32),
		Doc: "Highest OpenWire version that the connector offers."},
	{Name: "connector.minmumWireFormatVersion", XML: []string{pathOption + "minmumWireFormatVersion", pathOption + "transport.minmumWireFormatVersion"},
		Type: "number", Default: "0", set: integer(func(t *target) *int { return &t.conn.OldestVersion }, 0, math.MaxInt32),
		Doc: "Lowest OpenWire version that the connector accepts. Clients that support only lower versions are refused. The misspelling is ActiveMQ's."},
	{Name: "connector.warnOnRemoteClose", XML: []string{pathConnector + "@warnOnRemoteClose"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.conn.WarnOnClose }),
		Doc: "Whether to log a warning when an OpenWire or AMQP client closes its connection without a clean disconnect."},
	{Name: "connector.protocols", XML: []string{pathOption + "auto.protocols"},
		Type: "list of words", Without: "all", set: setProtocols,
		Doc: "Protocols that an `auto://` connector accepts: `default` (OpenWire), `stomp`, `amqp` and `mqtt`."},
	{Name: "connector.protocolDetectionTimeOut", XML: []string{pathOption + "protocolDetectionTimeOut"},
		Type: "duration", Default: "30s", set: duration(func(t *target) *time.Duration { return &t.conn.DetectTimeout }, 0, time.Hour),
		Doc: "Time limit for detecting the protocol of a client on an `auto://` connector."},
	{Name: "connector.allowedOrigins", XML: []string{pathOption + "allowedOrigins", pathOption + "transport.allowedOrigins"},
		Type: "list of words", Without: "all origins if clients log in with a password or token; otherwise the node's own host", set: setOrigins,
		Doc: "Web origins that may connect to a `ws://` connector, such as `https://shop.example`, or `shop.example` for all its ports. `*` allows every origin. Quorate only."},
	{Name: "connector.updateClusterClients", XML: []string{pathConnector + "@updateClusterClients"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.conn.UpdateClients }),
		Doc: "Whether OpenWire clients receive the addresses of all nodes after they log in and after each change. See `openwire.addresses`. MQTT 5 clients are redirected to the `hostname` of the next master."},
	{Name: "connector.allowLinkStealing", XML: []string{pathConnector + "@allowLinkStealing", pathOption + "allowLinkStealing"},
		Type: "true or false", Without: "`true` for MQTT, otherwise `false`", set: setStealing,
		Doc: "Whether a new connection with a client id that is in use closes the existing connection. Otherwise the new connection is refused."},

	{Name: "connector.defaultKeepAlive", XML: []string{pathOption + "transport.defaultKeepAlive"},
		Type: "duration", Default: "0", set: duration(func(t *target) *time.Duration { return &t.conn.KeepAlive }, 0, 24*time.Hour),
		Doc: "Keep-alive interval for MQTT clients that request none. A client that is silent for 1.5 times this interval is disconnected. 0 disables the timeout."},
	{Name: "connector.subscriptionStrategy", XML: []string{pathOption + "transport.subscriptionStrategy"},
		Type: "word", Default: "mqtt-default-subscriptions", set: setStrategy,
		Doc: "How the subscriptions of persistent MQTT sessions are stored: as durable topic subscriptions, or with `mqtt-virtual-topic-subscriptions` as queues of virtual topics."},
	{Name: "connector.activeMQSubscriptionPrefetch", XML: []string{pathOption + "transport.activeMQSubscriptionPrefetch"},
		Type: "number", Without: "the prefetch of the destination's policy", set: integer(func(t *target) *int { return &t.conn.Prefetch }, -1, math.MaxUint16),
		Doc: "Maximum number of unacknowledged messages per subscription of an MQTT client."},
	{Name: "connector.publishDollarTopics", XML: []string{pathOption + "transport.publishDollarTopics"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.conn.DollarTopics }),
		Doc: "Whether MQTT clients may publish to topics whose names begin with `$`. Otherwise such messages are dropped."},
}

// newInactivity marks the connector's inactivity duration as set, and returns its address.
func newInactivity(t *target) *time.Duration {
	t.conn.Inactivity = new(time.Duration)
	return t.conn.Inactivity
}

// A bindOverride is a listen address from a flag or an environment variable.
type bindOverride struct {
	bind   string // empty if not set
	off    bool
	secure bool   // the address has a TLS scheme
	query  string // the options of the address, which are not applied
}

// setBind returns the setter for the listen address of a protocol. It also accepts "off".
func setBind(field func(*target) *bindOverride, scheme string) setter {
	return func(t *target, s string) (string, error) {
		if slices.Contains([]string{"off", "none", "no", "false", "disabled"}, strings.ToLower(strings.TrimSpace(s))) {
			*field(t) = bindOverride{off: true}
			return "", nil
		}
		var o bindOverride
		_, o.query, _ = strings.Cut(s, "?")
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

// setStealing sets allowLinkStealing. It sets both Steal and KeepIDs, because the protocols have
// different defaults if the attribute is absent.
func setStealing(t *target, s string) (string, error) {
	steal, err := parseBool(s)
	if err == nil {
		t.conn.Steal, t.conn.KeepIDs = steal, !steal
	}
	return "", err
}

// setStrategy accepts ActiveMQ's MQTT subscription strategies.
func setStrategy(t *target, s string) (string, error) {
	switch s = strings.TrimSpace(s); s {
	case "mqtt-default-subscriptions", "mqtt-virtual-topic-subscriptions":
		t.conn.VirtualTopics = s == "mqtt-virtual-topic-subscriptions"
		return "", nil
	}
	return "", fmt.Errorf("%q is not a subscription strategy: expected mqtt-default-subscriptions or mqtt-virtual-topic-subscriptions", clip(s))
}

// setOrigins sets the web origins that may connect.
func setOrigins(t *target, s string) (string, error) {
	t.conn.Origins = parseList(s)
	if t.conn.Scheme != "ws" {
		return "it applies only to ws:// connectors, because browsers cannot use this protocol", nil
	}
	return "", nil
}

// setClientAddresses parses the advertised node addresses and separates the TLS addresses from the
// plain ones.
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

// setProtocols parses auto.protocols, which uses ActiveMQ's protocol names.
func setProtocols(t *target, s string) (string, error) {
	if t.conn.Scheme != "auto" {
		return "it applies only to auto:// connectors", nil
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
		return "none of these protocols is supported: the port stays closed", nil
	case len(others) > 0:
		return strings.Join(others, ", ") + " is not supported by this version", nil
	}
	return "", nil
}
