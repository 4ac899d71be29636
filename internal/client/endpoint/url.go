// Package endpoint parses broker URLs and opens the connections to their addresses, with TLS. The Go client
// uses it, and so do the parts of the broker that speak OpenWire themselves.
package endpoint

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/brokerurl"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// A Target is a parsed broker URL: the addresses, the protocol, and the reconnect settings.
type Target struct {
	Addresses []string // host:port
	OpenWire  bool     // use OpenWire instead of STOMP
	Secure    bool     // use TLS
	Randomize bool     // try the addresses in random order
	// After a round in which all addresses failed, the client waits for InitialDelay. Each further
	// round multiplies the delay by Multiplier, up to MaxDelay.
	InitialDelay, MaxDelay time.Duration
	Multiplier             float64
	MaxAttempts            int // maximum rounds to reconnect after a lost connection; -1 means no limit
	StartupAttempts        int // maximum rounds for the first connection, at least 1; -1 means no limit
	// Timeout, if not 0, makes sends fail once the client has been disconnected for that long.
	Timeout time.Duration
	// Inactivity is how long an OpenWire connection may be silent before it is closed. A negative
	// value means no limit. Zero derives the limit from the heart-beats of the client.
	Inactivity time.Duration
	// Stores holds the TLS key store and trust store that the URL names. If the addresses of a
	// failover URL have different options, each address uses its own.
	Stores sslcontext.Client

	ownStores map[string]sslcontext.Client // by address, if they differ from Stores
}

// Order returns the addresses in the order for one round of connection attempts.
func (t *Target) Order() []string {
	all := slices.Clone(t.Addresses)
	if t.Randomize {
		rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	}
	return all
}

// NextDelay returns the reconnect delay that follows d.
func (t *Target) NextDelay(d time.Duration) time.Duration {
	return min(time.Duration(float64(d)*t.Multiplier), t.MaxDelay)
}

// A scheme describes a URL scheme: its protocol, its use of TLS, and its default port.
type scheme struct {
	openWire, secure bool
	port             string
}

var schemes = map[string]scheme{
	"stomp": {port: "61613"}, "tcp": {openWire: true, port: "61616"}, "nio": {openWire: true, port: "61616"},
	"stomp+ssl": {secure: true, port: "61614"}, "ssl": {openWire: true, secure: true, port: "61617"}, "nio+ssl": {openWire: true, secure: true, port: "61617"},
}

// ParseURL parses a broker URL. The comment of client.Dial describes the syntax.
func ParseURL(s string) (Target, error) {
	t := Target{Randomize: true, InitialDelay: 10 * time.Millisecond, MaxDelay: 500 * time.Millisecond,
		Multiplier: 2, MaxAttempts: -1, StartupAttempts: -1}
	s = normalizeURL(s)
	rest, failover := strings.CutPrefix(s, "failover:")
	if !failover {
		t.MaxAttempts, t.StartupAttempts = 0, 1
		return t, t.add(s, redact(s))
	}
	addresses, query, err := brokerurl.SplitFlat(rest)
	if err != nil {
		return t, fmt.Errorf("broker URL %q: %w", redact(s), err)
	}
	visible := redact(s)
	for _, address := range addresses {
		shown := redact(address)
		if !strings.Contains(visible, shown) { // a delimiter in a password may have split the list
			shown = "…"
		}
		if err := t.add(address, shown); err != nil {
			return t, err
		}
	}
	if err := t.setOptions(query); err != nil || !t.Secure {
		return t, err
	}
	return t, t.separateStores(addresses, query)
}

// separateStores records the TLS options of each address of a failover URL.
func (t *Target) separateStores(addresses []string, query string) error {
	for i, address := range addresses {
		one := Target{Stores: sslcontext.Client{TrustStore: t.Stores.TrustStore, KeyStore: t.Stores.KeyStore}}
		if err := cmp.Or(one.add(address, "…"), one.setOptions(query)); err != nil {
			return err
		}
		if one.Stores == t.Stores {
			continue
		}
		if t.ownStores == nil {
			t.ownStores = map[string]sslcontext.Client{}
		}
		t.ownStores[t.Addresses[i]] = one.Stores
	}
	return nil
}

// storesOf returns the TLS options of an address.
func (t *Target) storesOf(address string) *sslcontext.Client {
	if own, ok := t.ownStores[address]; ok {
		return &own
	}
	return &t.Stores
}

// add adds one address. It applies the address's inactivity and TLS options and ignores all others.
// s stands for the address in errors.
func (t *Target) add(address, s string) error {
	u, err := url.Parse(address)
	if err != nil {
		return fmt.Errorf("broker URL %q: %w", s, addressError(s))
	}
	sch, known := schemes[u.Scheme]
	if !known || u.Hostname() == "" || strings.ContainsAny(u.Host, ",;") {
		return fmt.Errorf("broker URL %q: %w", s, addressError(s))
	}
	if u.Scheme == "tcp" && t.meansSTOMP(u.Port()) {
		sch = schemes["stomp"]
	}
	if len(t.Addresses) > 0 && sch.openWire != t.OpenWire {
		return fmt.Errorf("broker URL %q: all addresses must use the same protocol, either OpenWire (tcp, nio, ssl) or STOMP (stomp, stomp+ssl)", s)
	}
	if len(t.Addresses) > 0 && sch.secure != t.Secure {
		return fmt.Errorf("broker URL %q: either all addresses must use TLS (ssl, stomp+ssl) or none", s)
	}
	t.OpenWire, t.Secure = sch.openWire, sch.secure
	port := u.Port()
	if port == "" {
		port = sch.port
	}
	t.Addresses = append(t.Addresses, net.JoinHostPort(u.Hostname(), port))
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil && sch.secure { // without its trust store, the client would trust the system's CAs
		return fmt.Errorf("broker URL %q: separate the options with &, and write %% as %%25 and ; as %%3B", s)
	}
	for name, values := range query {
		var err error
		if name == inactivity {
			err = t.setInactivity(values[0])
		} else if _, known := tlsOptions[name]; known {
			err = t.setStore(name, values[0])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var password = regexp.MustCompile(`(?is)(password=).*?(&|,\s*[a-z+]+://|\)\?|\)?$)`)

// redact removes the password options and the logins from a URL, for use in an error. A password
// may contain any delimiter, so a login extends to the last @.
func redact(s string) string {
	s = password.ReplaceAllString(s, "$1…$2")
	login, host, found := strings.CutLast(s, "@")
	if !found {
		return s
	}
	if scheme, _, found := strings.Cut(login, "://"); found {
		return scheme + "://…@" + host
	}
	return "…@" + host
}

// tlsOptions are the TLS options of an address.
var tlsOptions = map[string]func(*sslcontext.Client) *string{
	"socket.trustStore":          func(c *sslcontext.Client) *string { return &c.TrustStore.Path },
	"socket.trustStorePassword":  func(c *sslcontext.Client) *string { return &c.TrustStore.Password },
	"socket.keyStore":            func(c *sslcontext.Client) *string { return &c.KeyStore.Path },
	"socket.keyStorePassword":    func(c *sslcontext.Client) *string { return &c.KeyStore.Password },
	"socket.enabledProtocols":    func(c *sslcontext.Client) *string { return &c.Enabled.Protocols },
	"socket.enabledCipherSuites": func(c *sslcontext.Client) *string { return &c.Enabled.Ciphers },
	"socket.verifyHostName":      nil,
}

func (t *Target) setStore(name, v string) error {
	if field := tlsOptions[name]; field != nil {
		*field(&t.Stores) = v
		return nil
	}
	verify, err := strconv.ParseBool(v)
	if err != nil {
		return fmt.Errorf("broker URL: option %s: %w", name, err)
	}
	t.Stores.AnyHost = !verify
	return nil
}

// meansSTOMP reports whether a tcp:// address selects STOMP, for compatibility with STOMP-only
// versions of this client. The first address of a list decides: it selects STOMP if it has no port
// or STOMP's default port.
func (t *Target) meansSTOMP(port string) bool {
	if len(t.Addresses) > 0 {
		return !t.OpenWire
	}
	return port == "" || port == schemes["stomp"].port
}

const inactivity = "wireFormat.maxInactivityDuration"

func (t *Target) setInactivity(v string) error {
	d, err := millis(v)
	if err != nil {
		return fmt.Errorf("broker URL: option %s: %w", inactivity, err)
	}
	if t.Inactivity = d; d == 0 {
		t.Inactivity = -1
	}
	return nil
}

// ignoredOptions are options of ActiveMQ's Java client that do not affect the messages sent or
// received. An entry that ends with a dot is a prefix.
var ignoredOptions = []string{"backup", "backupPoolSize", "connectionTimeout", "jms.", "keepAlive", "maxCacheSize", "nested.", "priorityBackup",
	"priorityURIs", "rebalanceUpdateURIs", "soTimeout", "socket.", "tcpNoDelay", "trackMessages", "trackTransactionProducers", "transport.",
	"updateURIsSupported", "updateURIsURL", "useKeepAlive", "warnAfterReconnectAttempts", "wireFormat."}

func isIgnoredOption(name string) bool {
	return slices.ContainsFunc(ignoredOptions, func(t string) bool {
		return name == t || strings.HasSuffix(t, ".") && strings.HasPrefix(name, t)
	})
}

func (t *Target) setOptions(query string) error {
	values, err := url.ParseQuery(query)
	if err != nil {
		return fmt.Errorf("options %q of the broker URL: %w", redact(query), err)
	}
	exponential, startup := true, false
	for name, vs := range values {
		v := vs[0]
		var err error
		switch name {
		case "randomize":
			t.Randomize, err = strconv.ParseBool(v)
		case "useExponentialBackOff":
			exponential, err = strconv.ParseBool(v)
		case "initialReconnectDelay":
			t.InitialDelay, err = millis(v)
		case "maxReconnectDelay":
			t.MaxDelay, err = millis(v)
		case "backOffMultiplier", "reconnectDelayExponent":
			if t.Multiplier, err = strconv.ParseFloat(v, 64); err == nil && !(t.Multiplier >= 1 && t.Multiplier <= 1000) {
				err = fmt.Errorf("%v is not between 1 and 1000", v)
			}
		case "maxReconnectAttempts":
			t.MaxAttempts, err = strconv.Atoi(v)
		case "startupMaxReconnectAttempts":
			startup = true
			t.StartupAttempts, err = strconv.Atoi(v)
		case "timeout":
			if v != "-1" { // no limit
				t.Timeout, err = millis(v)
			}
		case inactivity, "nested." + inactivity:
			err = t.setInactivity(v)
		default:
			if nested, ok := strings.CutPrefix(name, "nested."); ok && strings.HasPrefix(nested, "socket.") {
				if _, known := tlsOptions[nested]; known {
					err = t.setStore(nested, v)
				}
			} else if !isIgnoredOption(name) {
				return fmt.Errorf("broker URL: unknown option %q", name)
			}
		}
		if err != nil {
			return fmt.Errorf("broker URL: option %s: %w", name, err)
		}
	}
	for name, field := range tlsOptions {
		if field != nil && *field(&t.Stores) == "" { // a missing "nested." must not weaken the connection
			*field(&t.Stores) = values.Get(name)
		}
	}
	if !startup { // the same default as in ActiveMQ's Java client
		t.StartupAttempts = t.MaxAttempts
	}
	if t.StartupAttempts == 0 {
		t.StartupAttempts = 1
	}
	if !exponential {
		t.Multiplier = 1
	}
	t.MaxDelay = max(t.MaxDelay, t.InitialDelay)
	return nil
}

func millis(v string) (time.Duration, error) {
	n, err := strconv.ParseUint(v, 10, 31)
	return time.Duration(n) * time.Millisecond, err
}
