package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/brokerurl"
	"github.com/quorate/quorate/sslcontext"
)

// A Network is a networkConnector: brokers that messages are forwarded to, and with Duplex
// fetched from.
type Network struct {
	Name    string          // unique
	Brokers []NetworkBroker // each gets a bridge of its own
	Line    int

	Duplex       bool
	Start        bool // false: it is only written down
	MessageTTL   int  // brokers that a message may pass; -1: any number
	ConsumerTTL  int  // the same for what consumers want
	Prefetch     int  // messages under way for a queue or topic
	Conduit      bool // one subscription for all consumers of a destination over there
	ConduitQueue bool // … also for those that stand for further brokers
	DynamicOnly  bool // durable subscriptions wait for their consumer
	StaticOnly   bool // what Included and consumers say does not count
	Temporary    bool // temporary destinations are known on both sides
	LowPriority  bool // Priority holds for what is forwarded
	Priority     int
	OnceQueues   bool // a consumer that several bridges know of is served by one
	OnceTopics   bool

	VirtualDemand bool // useVirtualDestSubs

	User, Password             string // at both brokers
	RemoteUser, RemotePassword string // at the other one, if RemoteUser is not empty

	Excluded []Destination // patterns of what is never forwarded
	Included []Destination // if there are any, of what is forwarded for consumers
	Static   []Destination // what is forwarded in any case

	ForceDurable []Destination // the topics of Included and Static that have ?forceDurable=true

	// After a bridge broke or could not be built: the wait, which grows to MaxDelay.
	InitialDelay, MaxDelay time.Duration
	BackOff                float64
	MaxAttempts            int           // in vain, one after the other; 0: any number
	MinConnectTime         time.Duration // one that lasted less counts as in vain

	Stores sslcontext.Client // for brokers with TLS

	exponential bool
	into        *[]Destination // what the loader is at
	ignored     []Finding      // options without an effect that are not reported yet
}

// ignore notes an option of a destination or an address that has no effect. The value is left out, because it may be a secret.
func (n *Network) ignore(line int, of, name, reason string) {
	n.ignored = append(n.ignored, Finding{Line: line, What: of + " option " + clip(name), Verdict: Ignored, Reason: reason})
}

func unknownOption(name string, known []string) string {
	if near := nearest(name, known); near != "" {
		return "unknown option; did you mean " + near + "?"
	}
	return "unknown option"
}

// A NetworkBroker is one broker, or several of which one is the master.
type NetworkBroker struct {
	URL        string   // as people know it
	Addresses  []string // host:port
	TLS        bool
	AnyHost    bool          // its certificate may be for another host
	Randomize  bool          // begin with any of the addresses
	Inactivity time.Duration // how long a connection may be silent; 0: never given up
}

// network takes up a networkConnector.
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
	for _, f := range n.ignored {
		l.report.add(f)
	}
	n.ignored = nil
	n.applyDefaults()
	all := &l.target.cfg.Networks
	if name := n.Name; slices.ContainsFunc(*all, func(o Network) bool { return o.Name == name }) {
		n.Name = fmt.Sprintf("%s-%d", name, len(*all)+1)
		l.report.add(Finding{Line: e.line, What: "networkConnector name", Warning: true, Reason: fmt.Sprintf("there is a connector %s already: this one is called %s", clip(name), clip(n.Name))})
	}
	if served && n.Start {
		*all = append(*all, *n)
	}
}

const unsetTTL = -2

// settle fills in what depends on several attributes.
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

// networkURI judges where the other brokers are. It reports false if none is served.
func (l *loader) networkURI(n *Network, e *element, path string) bool {
	f := Finding{Line: e.line, What: fmt.Sprintf("networkConnector uri=%q", clip(redactURIs(l.redactDecrypted(e.attr("uri")), mayBeSecret)))}
	if e.attr("uri") == "" {
		l.finding(e, Refused, `it has no uri: want uri="static:(tcp://host:61616)"`+misnamedAttributeHint(e, "uri", "url", "address"))
		return false
	}
	uri, err := l.expand(e.attr("uri"))
	var c composite
	if err == nil {
		c, err = parseComposite(uri)
	}
	note := ""
	if err == nil {
		if why := unsupportedDiscovery[c.scheme]; why != "" {
			f.Verdict, f.Reason = Ignored, why+`: nothing is forwarded. Name the brokers: uri="static:(tcp://host:61616)"`
			l.report.add(f)
			return false
		}
		note, err = n.addBrokers(&c)
	}
	l.addResult(&f, note, err)
	if err != nil {
		return false
	}
	if c.scheme == "static" || c.scheme == "simple" {
		l.networkOptions(&f, c.query, path)
	} else { // add has read the options of the addresses
		l.networkOptions(&f, withoutAddressOptions(c.scheme, c.query), path)
	}
	return len(n.Brokers) > 0
}

// notFound are the ways of ActiveMQ to look for brokers that are not served.
var unsupportedDiscovery = map[string]string{
	"multicast": "other brokers are not looked for by multicast", "rendezvous": "other brokers are not looked for by multicast DNS", "zeroconf": "other brokers are not looked for by multicast DNS",
	"ldap": "other brokers are not looked for in a directory", "http": "other brokers are not looked for at a web server", "https": "other brokers are not looked for at a web server",
	"dns": "other brokers are not looked for by DNS", "kube": "other brokers are not looked for at Kubernetes",
	"fabric": "other brokers are not looked for at ZooKeeper", "peer": "there is no Java virtual machine to connect within", "vm": "there is no Java virtual machine to connect within",
}

// find takes the brokers that a URI names.
func (n *Network) addBrokers(c *composite) (note string, err error) {
	switch c.scheme {
	case "static", "simple":
		for _, part := range c.parts {
			one, err := parseComposite(part)
			if err == nil {
				err = n.add(&one, true)
			}
			if err != nil {
				return "", err
			}
		}
		return "", nil
	case "masterslave":
		if len(c.parts) < 2 {
			return "", fmt.Errorf("masterslave names %d broker: want the master and its slaves", len(c.parts))
		}
		nodes := *c
		nodes.scheme = "failover"
		err := n.add(&nodes, false)
		if err == nil {
			n.Brokers[0].Randomize = false
		}
		return "", err
	}
	return "the same as static:(" + c.scheme + ":…)", n.add(c, false)
}

// add takes one broker, or several in failover:(…), of which one is the master. nested is false if the
// options of c are also those of the connector, which networkOptions reports.
func (n *Network) add(c *composite, nested bool) error {
	b := NetworkBroker{URL: redactURIs(c.text, mayBeSecret), Inactivity: 30 * time.Second}
	parts := []string{c.text}
	if c.scheme == "failover" {
		parts, b.Randomize = c.parts, n.randomizes(c.query)
	}
	for i, part := range parts {
		address, query, _ := strings.Cut(part, "?")
		scheme, rest, _ := strings.Cut(address, "://")
		plain, secure := withoutTLS(strings.ToLower(scheme))
		if !slices.Contains([]string{"tcp", "nio", "auto", "auto+nio", "openwire"}, plain) {
			return fmt.Errorf("%q is not a broker that a network reaches: want tcp://host:61616 or ssl://host:61617", clip(part))
		}
		if i > 0 && secure != b.TLS {
			return fmt.Errorf("%q: all nodes of a broker are reached over TLS, or none", clip(part))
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
		if err := b.options(query); err != nil {
			return err
		}
		if nested || c.scheme == "failover" {
			n.ignoreOptions(scheme, query)
		}
	}
	if err := b.options(strings.ReplaceAll(c.queryOf("failover"), "nested.", "")); err != nil {
		return err
	}
	if nested {
		n.ignoreOptions("failover", c.queryOf("failover"))
	}
	n.Brokers = append(n.Brokers, b)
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
				n.ignore(n.Line, "address", name, "want true or false")
			}
		}
	}
	return randomize
}

// addressOptions are the options of an address that have an effect.
var addressOptions = []string{"wireFormat.maxInactivityDuration", "socket.verifyHostName", "transport.verifyHostName", "verifyHostName"}

// tuningOptions are options of ActiveMQ's TCP and failover transports that no message depends on.
var tuningOptions = append([]string{
	"connectionTimeout", "soTimeout", "soWriteTimeout", "soLinger", "keepAlive", "tcpNoDelay", "socketBufferSize", "ioBufferSize", "trace", "daemon",
	"closeAsync", "useLocalHost", "useInactivityMonitor", "useKeepAlive", "keepAliveResponseRequired", "dynamicManagement", "diffServ", "typeOfService",
	"initialReconnectDelay", "maxReconnectDelay", "maxReconnectAttempts", "useExponentialBackOff", "backOffMultiplier", "reconnectDelayExponent",
	"warnAfterReconnectAttempts", "priorityURIs", "backupPoolSize", "maxCacheSize", "reconnectSupported", "updateURIsURL",
}, failoverOptions...)

const tunesConnections = "it tunes ActiveMQ's own connections"

// ignoreOptions notes the options of an address or of a nested failover URI that have no effect.
func (n *Network) ignoreOptions(scheme, query string) {
	for option := range strings.SplitSeq(query, "&") {
		switch name, _, _ := strings.Cut(option, "="); {
		case name == "" || isAddressOption(scheme, name):
		case isAddressOption("failover", name):
			n.ignore(n.Line, "address", name, "it applies only to a failover: URI")
		case strings.Contains(name, ".") || slices.Contains(tuningOptions, name):
			n.ignore(n.Line, "address", name, tunesConnections)
		default:
			n.ignore(n.Line, "address", name, unknownOption(name, slices.Concat(addressOptions, tuningOptions)))
		}
	}
}

// isAddressOption reports whether add reads an option of a URI with this scheme.
func isAddressOption(scheme, name string) bool {
	if scheme == "failover" && name == "randomize" {
		return true
	}
	if scheme == "failover" || scheme == "masterslave" {
		name = strings.TrimPrefix(name, "nested.")
	}
	return slices.Contains(addressOptions, name)
}

// withoutAddressOptions returns the options of a query that are not those of an address.
func withoutAddressOptions(scheme, query string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(query, "&"), func(option string) bool {
		name, _, _ := strings.Cut(option, "=")
		return isAddressOption(scheme, name)
	}), "&")
}

// options takes those of an address that change more than the speed of ActiveMQ's own client.
func (b *NetworkBroker) options(query string) error {
	for option := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(option, "=")
		switch name {
		case "wireFormat.maxInactivityDuration":
			d, err := parseDuration(value)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			b.Inactivity = d
		case "socket.verifyHostName", "transport.verifyHostName", "verifyHostName":
			verify, err := parseBool(value)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			b.AnyHost = !verify
		}
	}
	return nil
}

// networkOptions judges the options behind the list of brokers.
func (l *loader) networkOptions(of *Finding, query, path string) {
	for option := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(option, "=")
		if name == "" {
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

// passing are options of ActiveMQ's failover transport, which a list of brokers may have.
var failoverOptions = []string{"randomize", "startupMaxReconnectAttempts", "timeout", "backup", "priorityBackup", "trackMessages", "jms", "updateURIsSupported"}

// A composite is a URI with others in it: scheme:(part,part)?query.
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

// parseComposite reads one. Line breaks and blanks do not count: lists of brokers have them.
func parseComposite(text string) (composite, error) {
	text = strings.Join(strings.Fields(text), "")
	scheme, rest, ok := strings.Cut(text, ":")
	c := composite{text: text, scheme: strings.ToLower(scheme)}
	if !ok || scheme == "" {
		return c, fmt.Errorf("%q is not a URI: want static:(tcp://host:61616)", clip(text))
	}
	if list := strings.TrimPrefix(rest, "//"); slices.Contains([]string{"static", "masterslave"}, c.scheme) && !strings.HasPrefix(list, "(") {
		rest = "(" + list + ")"
	}
	var err error
	c.parts, c.query, err = brokerurl.SplitNested(rest)
	if trailing, ok := errors.AsType[*brokerurl.TrailingError](err); ok {
		return c, fmt.Errorf("%q: only ?options may follow the bracket, and there is %q", clip(text), clip(trailing.Text))
	}
	switch {
	case errors.Is(err, brokerurl.ErrEmpty):
		return c, fmt.Errorf("%q names no broker", clip(text))
	case err != nil:
		return c, fmt.Errorf("%q: %w", clip(text), err)
	}
	return c, nil
}

// networks settles what the connections to other brokers need of the rest of the file.
func (l *loader) networks() {
	cfg := l.target.cfg
	if len(cfg.Networks) == 0 {
		return
	}
	if l.last("broker.name") == nil {
		l.report.add(Finding{Line: cfg.Networks[0].Line, What: "broker brokerName", Warning: true, Reason: "the brokers of a network need names of their own, and this one is called " + cfg.BrokerName})
	}
	stores := l.clientStores()
	for i := range cfg.Networks {
		n := &cfg.Networks[i]
		if n.secure() {
			n.Stores = stores
			if err := stores.Apply(&tls.Config{}); err != nil {
				l.report.add(Finding{Line: n.Line, What: "networkConnector " + n.Name, Verdict: Refused, Reason: err.Error()})
			}
		}
	}
}

func (n *Network) secure() bool {
	return slices.ContainsFunc(n.Brokers, func(b NetworkBroker) bool { return b.TLS })
}

// clientStores are the stores of the <sslContext>, or of Java's options, for connections of
// this broker to others.
func (l *loader) clientStores() sslcontext.Client {
	s := l.target.ssl
	if s.line == 0 {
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
	return sslcontext.Client{KeyPassword: s.KeyPassword,
		KeyStore:   sslcontext.File{Path: l.resource(s.KeyStore.Path), Password: s.KeyStore.Password},
		TrustStore: sslcontext.File{Path: l.resource(s.TrustStore.Path), Password: s.TrustStore.Password}}
}
