package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/brokerurl"
	"github.com/quorate/quorate/internal/message/wildcard"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// Conduit says which remote consumers of a queue share a subscription.
type Conduit string

// The choices of conduitSubscriptions.
const (
	ConduitBySelector Conduit = ""      // those with the same selector
	ConduitAll        Conduit = "true"  // all, and their selectors are ignored
	ConduitNone       Conduit = "false" // each has its own
)

// A Network is a networkConnector. It forwards messages to remote brokers and, with Duplex, also
// receives messages from them.
type Network struct {
	Name    string          // unique
	Brokers []NetworkBroker // each gets a bridge of its own
	Line    int

	Duplex       bool
	Start        bool // autoStart; false disables the connector
	MessageTTL   int  // brokers that a message may pass through; -1 means no limit
	ConsumerTTL  int  // brokers that a subscription may pass through; -1 means no limit
	Prefetch     int  // messages in flight per queue or topic
	Conduit      Conduit
	ConduitQueue bool // like Conduit, for queue consumers that are bridges to further brokers
	DynamicOnly  bool // forward for a durable subscription only once its consumer is connected
	StaticOnly   bool // forward only Static, regardless of Included and of consumers
	Temporary    bool // bridge temporary destinations
	LowPriority  bool // remote consumers get Priority
	Priority     int
	OnceQueues   bool // only one bridge forwards to a consumer that several bridges can reach
	OnceTopics   bool

	VirtualDemand bool // useVirtualDestSubs

	User, Password             string // for both brokers
	RemoteUser, RemotePassword string // for the remote broker, if RemoteUser is not empty

	Excluded []Destination // patterns that are never forwarded
	Included []Destination // if not empty, the only patterns that are forwarded on demand
	Static   []Destination // always forwarded

	ForceDurable []Destination // the topics of Included and Static that have ?forceDurable=true

	// The delay before a bridge reconnects starts at InitialDelay and grows to MaxDelay.
	InitialDelay, MaxDelay time.Duration
	BackOff                float64
	MaxAttempts            int           // consecutive failed attempts; 0 means no limit
	MinConnectTime         time.Duration // a shorter connection counts as a failed attempt

	Stores sslcontext.Client // for brokers with TLS

	exponential bool
	into        *[]Destination // the destination list that is being read
	ignored     []Finding      // findings for ignored options, not yet added to the report
}

// ignore records that an option of a destination or an address has no effect. The finding omits the
// option's value, because the value may be a secret.
func (n *Network) ignore(line int, of, name, reason string) {
	n.ignored = append(n.ignored, Finding{Line: line, What: of + " option " + clip(name), Verdict: Ignored, Reason: reason})
}

func unknownOption(name string, known []string) string {
	if near := nearest(name, known); near != "" {
		return "unknown option; did you mean " + near + "?"
	}
	return "unknown option"
}

// A NetworkBroker is one remote broker, or a master/slave group of brokers.
type NetworkBroker struct {
	URL        string   // for display, without secrets
	Addresses  []string // host:port
	TLS        bool
	AnyHost    bool               // skip host name verification of the broker's certificate
	Enabled    sslcontext.Enabled // TLS versions and cipher suites
	Randomize  bool               // start with a random address
	Inactivity *time.Duration     // how long a connection may be silent; nil if not set, and 0 for no limit
}

// network reads a networkConnector.
func (l *loader) network(e *element, path string) {
	n := &Network{Line: e.line, MessageTTL: unsetTTL, ConsumerTTL: unsetTTL}
	l.target.network = n
	defer func() { l.target.network = nil }()
	setDefaults(&l.target, "network.")
	served := l.networkURI(n, e, path)
	for _, a := range e.attrs {
		if a.name != "uri" {
			l.attribute(e, a, path)
		}
	}
	l.childrenOf(e, path)
	n.reportHiddenForceDurable()
	for _, f := range n.ignored {
		l.report.add(f)
	}
	n.ignored = nil
	n.applyDefaults()
	all := &l.target.cfg.Networks
	if name := n.Name; slices.ContainsFunc(*all, func(o Network) bool { return o.Name == name }) {
		n.Name = fmt.Sprintf("%s-%d", name, len(*all)+1)
		l.report.add(Finding{Line: e.line, What: "networkConnector name", Warning: true, Reason: fmt.Sprintf("a connector named %s already exists, so this connector is named %s", clip(name), clip(n.Name))})
	}
	if served && n.Start {
		*all = append(*all, *n)
	}
}

// reportHiddenForceDurable reports each forceDurable behind a wider inclusion. As in ActiveMQ, the first match decides.
func (n *Network) reportHiddenForceDurable() {
	inclusions := slices.Concat(n.Included, n.Static)
	for _, d := range n.ForceDurable {
		i := slices.IndexFunc(inclusions, func(o Destination) bool { return o.Kind == Topic && wildcard.Covers(o.Name, d.Name) })
		if i >= 0 && !slices.ContainsFunc(n.ForceDurable, func(o Destination) bool { return o.Name == inclusions[i].Name }) {
			n.ignore(d.Line, "destination", "forceDurable", fmt.Sprintf("the inclusion %s matches first, so an outage can lose messages: list %s before it",
				clip(inclusions[i].Name), clip(d.Name)))
		}
	}
}

const unsetTTL = -2

// applyDefaults fills in the values that depend on several attributes.
func (n *Network) applyDefaults() {
	for _, ttl := range []*int{&n.MessageTTL, &n.ConsumerTTL} {
		if *ttl == unsetTTL {
			*ttl = 1
		}
	}
	if !n.exponential {
		n.BackOff = 1
	}
	n.MaxDelay = max(n.MaxDelay, n.InitialDelay)
}

// networkURI reads the uri attribute. It returns false if the URI yields no usable broker.
func (l *loader) networkURI(n *Network, e *element, path string) bool {
	f := Finding{Line: e.line, What: fmt.Sprintf("networkConnector uri=%q", clip(redactURIs(hideAddressLogin(l.redactDecrypted(e.attr("uri"))), mayBeSecret)))}
	if e.attr("uri") == "" {
		l.finding(e, Refused, `the uri attribute is missing: expected uri="static:(tcp://host:61616)"`+misnamedAttributeHint(e, "uri", "url", "address"))
		return false
	}
	l.checkDoubtfulURI(f.Line, f.What, e.attr("uri"))
	uri, err := l.expand(e.attr("uri"))
	if err == nil {
		err = checkLoginAsOption(uri)
	}
	var c composite
	if err == nil {
		c, err = parseComposite(uri)
	}
	note := ""
	if err == nil {
		if why := unsupportedDiscovery[c.scheme]; why != "" {
			f.Verdict, f.Reason = Ignored, why+`, so no messages are forwarded. List the brokers: uri="static:(tcp://host:61616)"`
			l.report.add(f)
			return false
		}
		note, err = n.addBrokers(&c)
	}
	l.addResult(&f, note, redactPieces(withoutLogin(err, hideAddressLogin, e.attr("uri"), uri), uri))
	if err != nil {
		return false
	}
	if c.scheme == "static" || c.scheme == "simple" {
		l.networkOptions(&f, c.query, path)
	} else { // Network.add has already read the address options
		l.networkOptions(&f, withoutAddressOptions(c.scheme, c.query), path)
	}
	return len(n.Brokers) > 0
}

// unsupportedDiscovery lists the discovery schemes of ActiveMQ that Quorate does not support, with
// the reason.
var unsupportedDiscovery = map[string]string{
	"multicast": "multicast discovery is not supported", "rendezvous": "multicast DNS discovery is not supported", "zeroconf": "multicast DNS discovery is not supported",
	"ldap": "LDAP discovery is not supported", "http": "HTTP discovery is not supported", "https": "HTTP discovery is not supported",
	"dns": "DNS discovery is not supported", "kube": "Kubernetes discovery is not supported",
	"fabric": "ZooKeeper discovery is not supported", "peer": "in-process connections are not supported", "vm": "in-process connections need a Java virtual machine, which Quorate does not have",
}

// addBrokers adds the brokers that a URI names.
func (n *Network) addBrokers(c *composite) (note string, err error) {
	switch c.scheme {
	case "static", "simple":
		for _, part := range c.parts {
			one, err := parseComposite(part)
			if err == nil {
				err = n.add(&one, true, c.query)
			}
			if err != nil {
				return "", err
			}
		}
		return "", nil
	case "masterslave":
		if len(c.parts) < 2 {
			return "", fmt.Errorf("masterslave names %d broker: list the master and its slaves", len(c.parts))
		}
		nodes := *c
		nodes.scheme = "failover"
		err := n.add(&nodes, false, c.query)
		if err == nil {
			n.Brokers[0].Randomize = false
		}
		return "", err
	}
	return "the same as static:(" + c.scheme + ":…)", n.add(c, false, c.query)
}

// add adds one remote broker, or a master/slave group written as failover:(…). nested is true if
// c is inside a static:(…) list. Otherwise the options of c are also the connector's options, and
// networkOptions reports them instead of add. outer holds the connector's options.
func (n *Network) add(c *composite, nested bool, outer string) error {
	b := NetworkBroker{URL: redactURIs(c.text, mayBeSecret)}
	parts := []string{c.text}
	if c.scheme == "failover" {
		parts, b.Randomize = c.parts, n.randomizes(c.query)
	}
	common := strings.ReplaceAll(c.queryOf("failover"), "nested.", "") // ActiveMQ appends it to each address
	for option := range strings.SplitSeq(outer, "&") {
		if plain, ok := discoveredOption(option); ok {
			common += "&" + plain
		}
	}
	for i, part := range parts {
		address, query, _ := strings.Cut(part, "?")
		scheme, rest, _ := strings.Cut(address, "://")
		plain, secure := withoutTLS(strings.ToLower(scheme))
		if !slices.Contains([]string{"tcp", "nio", "auto", "auto+nio", "openwire"}, plain) {
			return fmt.Errorf("%q is not an OpenWire address: expected tcp://host:61616 or ssl://host:61617", clip(part))
		}
		if i > 0 && secure != b.TLS {
			return fmt.Errorf("%q: either all nodes of a broker must use TLS, or none", clip(part))
		}
		port := protocols["tcp"].port
		if b.TLS = secure; secure {
			port = protocols["tcp"].securePort
		}
		where, err := hostPort(rest, port)
		if err != nil {
			return err
		}
		if strings.HasSuffix(where, ":0") || strings.HasPrefix(where, ":") {
			return fmt.Errorf("%q names no host and port of a broker", clip(part))
		}
		b.Addresses = append(b.Addresses, where)
		anyHost := b.AnyHost
		b.AnyHost = false
		if err := b.options(query + "&" + common); err != nil {
			return err
		}
		if i > 0 && secure && b.AnyHost != anyHost {
			return fmt.Errorf("%q: either all nodes of a broker must have verifyHostName=false, or none", clip(b.URL))
		}
		if nested || c.scheme == "failover" {
			n.ignoreOptions(scheme, query)
		}
	}
	if nested {
		n.ignoreOptions("failover", c.queryOf("failover"))
	}
	n.Brokers = append(n.Brokers, b)
	return b.checkApplied(strings.Join(parts, "&") + "&" + c.query + "&" + outer)
}

var (
	tlsListOption = regexp.MustCompile(`(?i)enabled(Protocols|CipherSuites)=`)
	trustOption   = regexp.MustCompile(`(?i)(trustStore(Location|Path)?|crlPath)=.`)
)

// checkApplied returns an error unless each list of TLS versions or cipher suites in options is the list that
// b uses. Options that choose the trusted certificates are never applied. The prefix, position and encoding of the option do not matter.
func (b *NetworkBroker) checkApplied(options string) error {
	for option := range strings.SplitSeq(options, "&") {
		if plain, err := url.QueryUnescape(option); err == nil {
			option = plain
		}
		if found := trustOption.FindStringSubmatch(option); found != nil && b.TLS {
			return fmt.Errorf("%q: %s would have no effect: bridges take their trusted certificates from <sslContext>", clip(b.URL), found[1])
		}
		for _, at := range tlsListOption.FindAllStringSubmatchIndex(option, -1) {
			name, applied := "enabledCipherSuites", b.Enabled.Ciphers
			if strings.EqualFold(option[at[2]:at[3]], "Protocols") {
				name, applied = "enabledProtocols", b.Enabled.Protocols
			}
			if list := option[at[1]:]; b.TLS && list != "" && list != applied {
				return fmt.Errorf("%q: %s would have no effect: give the address one list in the option socket.%[2]s, and separate options with &amp;", clip(b.URL), name)
			}
		}
	}
	return nil
}

// randomizes reads the option randomize of a failover URI. The default is true.
func (n *Network) randomizes(query string) bool {
	randomize := true
	for option := range strings.SplitSeq(query, "&") {
		if name, value, _ := strings.Cut(option, "="); name == "randomize" {
			if b, err := parseBool(value); err == nil {
				randomize = b
			} else {
				n.ignore(n.Line, "address", name, "expected true or false")
			}
		}
	}
	return randomize
}

// addressOptions are the options of an address that have an effect.
var addressOptions = []string{"wireFormat.maxInactivityDuration", "socket.verifyHostName", "transport.verifyHostName", "verifyHostName",
	"socket.enabledProtocols", "socket.enabledCipherSuites"}

// tuningOptions are options of ActiveMQ's TCP and failover transports that do not affect message
// delivery.
var tuningOptions = append([]string{
	"connectionTimeout", "soTimeout", "soWriteTimeout", "soLinger", "keepAlive", "tcpNoDelay", "socketBufferSize", "ioBufferSize", "trace", "daemon",
	"closeAsync", "useLocalHost", "useInactivityMonitor", "useKeepAlive", "keepAliveResponseRequired", "dynamicManagement", "diffServ", "typeOfService",
	"initialReconnectDelay", "maxReconnectDelay", "maxReconnectAttempts", "useExponentialBackOff", "backOffMultiplier", "reconnectDelayExponent",
	"warnAfterReconnectAttempts", "priorityURIs", "backupPoolSize", "maxCacheSize", "reconnectSupported", "updateURIsURL",
}, failoverOptions...)

const tunesConnections = "it tunes ActiveMQ's own transport implementation"

// ignoreOptions notes the options of an address or of a nested failover URI that have no effect.
func (n *Network) ignoreOptions(scheme, query string) {
	for option := range strings.SplitSeq(query, "&") {
		switch name, _, _ := strings.Cut(option, "="); {
		case name == "" || isAddressOption(scheme, name):
		case scheme != "tcp" && isMisspeltTLSList(name):
			n.ignore(n.Line, "address", name, unknownOption(name, addressOptions))
			n.ignored[len(n.ignored)-1].refuseRestriction()
		case isAddressOption("failover", name):
			n.ignore(n.Line, "address", name, "it applies only to a failover: URI")
		case strings.Contains(name, ".") && !strings.Contains(name, ".enabled") || slices.Contains(tuningOptions, name):
			n.ignore(n.Line, "address", name, tunesConnections)
		default:
			n.ignore(n.Line, "address", name, unknownOption(name, slices.Concat(addressOptions, tuningOptions)))
		}
	}
}

// isMisspeltTLSList reports whether name nearly spells a list of TLS versions or cipher suites.
func isMisspeltTLSList(name string) bool {
	return tlsListOption.MatchString(misspelt(name, addressOptions)+"=") && !tlsListOption.MatchString(name+"=")
}

// isAddressOption reports whether Network.add applies the named option in a URI with the given
// scheme.
func isAddressOption(scheme, name string) bool {
	if scheme == "failover" && name == "randomize" {
		return true
	}
	if scheme == "failover" || scheme == "masterslave" {
		name = strings.TrimPrefix(name, "nested.")
	}
	return slices.Contains(addressOptions, name)
}

// discoveredOption returns a connector's option without its prefixes, and reports whether it is an address option
// that ActiveMQ passes to each broker of the list.
func discoveredOption(option string) (string, bool) {
	option, discovered := strings.CutPrefix(option, "discovered.")
	option = strings.TrimPrefix(option, "nested.")
	name, _, _ := strings.Cut(option, "=")
	return option, discovered && slices.Contains(addressOptions, name)
}

// withoutAddressOptions returns query without the address options that Network.add applies.
func withoutAddressOptions(scheme, query string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(query, "&"), func(option string) bool {
		name, _, _ := strings.Cut(option, "=")
		return isAddressOption(scheme, name)
	}), "&")
}

// options applies the address options that have an effect. Tuning options are skipped.
func (b *NetworkBroker) options(query string) error {
	verifies := false
	for option := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(option, "=")
		switch name {
		case "wireFormat.maxInactivityDuration":
			if value == "-1" { // like 0, it disables the timeout in ActiveMQ
				value = "0"
			}
			d, err := parseDuration(value)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			b.Inactivity = &d
		case "socket.verifyHostName", "transport.verifyHostName", "verifyHostName":
			verify, err := parseBool(value)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if verifies && !verify {
				return fmt.Errorf("%s contradicts an earlier verifyHostName=true: remove one of them", name)
			}
			verifies, b.AnyHost = verify, !verify
		case "socket.enabledProtocols", "socket.enabledCipherSuites":
			field := &b.Enabled.Ciphers
			if name == "socket.enabledProtocols" {
				field = &b.Enabled.Protocols
			}
			list, err := url.QueryUnescape(value)
			if err != nil || *field != "" && *field != list {
				return fmt.Errorf("%s: expected the same list of names for all nodes of a broker", name)
			}
			*field = list
		}
	}
	return nil
}

// networkOptions reads the options after the list of brokers.
func (l *loader) networkOptions(of *Finding, query, path string) {
	for option := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(option, "=")
		if _, applied := discoveredOption(option); applied || name == "" {
			continue
		}
		if v, err := url.QueryUnescape(value); err == nil {
			value = v
		}
		f := Finding{Line: of.Line, What: describeOption("network", name, value)}
		l.value(&f, path+"@uri?"+name, value, func() {
			if strings.Contains(name, ".") || slices.Contains(tuningOptions, name) {
				f.Verdict, f.Reason = Ignored, tunesConnections
				l.report.add(f)
				return
			}
			l.unknown(&f, "option", name, knownUnder(path+"@uri", "?"))
		})
	}
}

// failoverOptions are options of ActiveMQ's failover transport that may follow a list of brokers.
var failoverOptions = []string{"randomize", "startupMaxReconnectAttempts", "timeout", "backup", "priorityBackup", "trackMessages", "jms", "updateURIsSupported"}

// A composite is a URI that contains other URIs: scheme:(part,part)?query.
type composite struct {
	text   string // as it was written
	scheme string
	parts  []string // none in a plain URI
	query  string
}

func (c *composite) queryOf(scheme string) string {
	if c.scheme == scheme {
		return c.query
	}
	return ""
}

// parseComposite parses a composite URI. It ignores white space, which is common in lists of
// brokers.
func parseComposite(text string) (composite, error) {
	text = strings.Join(strings.Fields(text), "")
	scheme, rest, ok := strings.Cut(text, ":")
	c := composite{text: text, scheme: strings.ToLower(scheme)}
	if !ok || scheme == "" {
		return c, fmt.Errorf("%q is not a URI: expected static:(tcp://host:61616)", clip(text))
	}
	if list := strings.TrimPrefix(rest, "//"); slices.Contains([]string{"static", "masterslave"}, c.scheme) && !strings.HasPrefix(list, "(") {
		rest = "(" + list + ")"
	}
	var err error
	c.parts, c.query, err = brokerurl.SplitNested(rest)
	if trailing, ok := errors.AsType[*brokerurl.TrailingError](err); ok {
		return c, fmt.Errorf("%q: only ?options may follow the closing parenthesis, not %q", clip(text), clip(trailing.Text))
	}
	switch {
	case errors.Is(err, brokerurl.ErrEmpty):
		return c, fmt.Errorf("%q names no broker", clip(text))
	case err != nil:
		return c, fmt.Errorf("%q: %w", clip(text), err)
	}
	return c, nil
}

// networks completes the network connectors with settings from the rest of the file.
func (l *loader) networks() {
	cfg := l.target.cfg
	if v := &cfg.Messaging.Virtual; v.ConsumerDemand && !cfg.Messaging.Advisories {
		l.warn("messaging.useVirtualDestSubs", `without advisories, every target misses remote messages: remove advisorySupport="false"`)
	} else if v.ConsumerDemand && !v.QueueDemand {
		l.warn("messaging.useVirtualDestSubs", `as in ActiveMQ, a target without a consumer misses remote messages, even those that a bridge has yet to forward: set useVirtualDestSubsOnCreation="true"`)
	}
	if len(cfg.Networks) == 0 {
		return
	}
	if cfg.BrokerName == "localhost" { // also the name in ActiveMQ's sample file
		l.report.add(Finding{Line: cfg.Networks[0].Line, What: "broker brokerName", Warning: true, Reason: "each broker in a network needs a unique name, but this broker has the default name " + cfg.BrokerName})
	}
	for i := range cfg.Networks {
		n := &cfg.Networks[i]
		if n.secure() {
			n.Stores = l.clientStores()
			err := n.Stores.Apply(&tls.Config{})
			for k := range n.Brokers {
				if b := &n.Brokers[k]; b.TLS && err == nil {
					b.Enabled = b.Enabled.Or(l.javaClientTLS())
					err = b.Enabled.Apply(&tls.Config{})
				}
			}
			if err != nil {
				l.report.add(Finding{Line: n.Line, What: "networkConnector " + n.Name, Verdict: Refused, Reason: err.Error()})
			}
		}
	}
}

func (n *Network) secure() bool {
	return slices.ContainsFunc(n.Brokers, func(b NetworkBroker) bool { return b.TLS })
}

// clientStores returns the key store and trust store for outgoing connections, from the
// <sslContext> or else from the JVM options.
func (l *loader) clientStores() sslcontext.Client {
	s := l.target.ssl
	if s.line == 0 {
		defer l.props.enterJava()()
		for _, o := range []struct {
			name  string
			field *string
		}{
			{"keyStore", &s.KeyStore.Path}, {"keyStorePassword", &s.KeyStore.Password}, {"trustStore", &s.TrustStore.Path}, {"trustStorePassword", &s.TrustStore.Password},
		} {
			if v, ok := l.props.lookup(sslcontext.JavaPrefix + o.name); ok {
				*o.field = v
			}
		}
	}
	s.TrustStore = l.orJavaTrust(s.TrustStore)
	return sslcontext.Client{KeyPassword: s.KeyPassword, Revoked: l.resource(s.Revoked),
		KeyStore:   sslcontext.File{Path: l.resource(s.KeyStore.Path), Password: s.KeyStore.Password},
		TrustStore: sslcontext.File{Path: l.resource(s.TrustStore.Path), Password: s.TrustStore.Password}}
}
