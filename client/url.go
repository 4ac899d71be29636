package client

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/brokerurl"
	"github.com/quorate/quorate/sslcontext"
)

// A Target is where a client connects, and how it tries again.
type Target struct {
	Addresses []string // host:port
	OpenWire  bool     // speak OpenWire, else STOMP
	Secure    bool     // over TLS
	Randomize bool     // begin with any of them
	// After every address was tried in vain the client waits InitialDelay, and
	// Multiplier times longer each time up to MaxDelay.
	InitialDelay, MaxDelay time.Duration
	Multiplier             float64
	MaxAttempts            int // rounds before a broken connection is given up; -1 is never
	StartupAttempts        int // the same for the first connection, at least 1; -1 is never
	// Timeout, if it is not 0, ends sends while there has been no connection for that long.
	Timeout time.Duration
	// Inactivity, of OpenWire, is the silence after which a peer is taken for dead:
	// negative is never, 0 is what Options.HeartBeat says.
	Inactivity time.Duration
	// Stores are the files that the URL names for TLS.
	Stores sslcontext.Client
}

// Order returns the addresses in the order in which they are to be tried this time.
func (t *Target) Order() []string {
	all := slices.Clone(t.Addresses)
	if t.Randomize {
		rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	}
	return all
}

// longer returns the delay after one of d.
func (t *Target) nextDelay(d time.Duration) time.Duration {
	return min(time.Duration(float64(d)*t.Multiplier), t.MaxDelay)
}

// A scheme is how an address begins, which tells the protocol and its usual port.
type scheme struct {
	openWire, secure bool
	port             string
}

var schemes = map[string]scheme{
	"stomp": {port: "61613"}, "tcp": {openWire: true, port: "61616"}, "nio": {openWire: true, port: "61616"},
	"stomp+ssl": {secure: true, port: "61614"}, "ssl": {openWire: true, secure: true, port: "61617"}, "nio+ssl": {openWire: true, secure: true, port: "61617"},
}

// ParseURL reads a URL as ActiveMQ's clients have it: stomp://host:61613 for STOMP,
// tcp://host:61616 or nio://host:61616 for OpenWire. A tcp:// address without a port, or
// with 61613, is STOMP's as well. ssl://host:61617 is OpenWire over TLS, and stomp+ssl://host:61614
// STOMP. Such a connection is not made again once it breaks. With several addresses and failover it is:
//
//	failover:(tcp://h1:61616,tcp://h2:61616)?option=value&option=value
//
// The options are randomize, initialReconnectDelay, maxReconnectDelay,
// useExponentialBackOff, reconnectDelayExponent (or backOffMultiplier),
// maxReconnectAttempts, startupMaxReconnectAttempts and timeout; delays are
// milliseconds. Each address, or all with the prefix "nested.", may have
// wireFormat.maxInactivityDuration, and with TLS:
//
//	socket.trustStore      file with the broker's certificate or its issuer's: PEM, PKCS #12 or JKS
//	socket.keyStore        file with the client's own key and certificate
//	socket.verifyHostName  false takes a certificate that is for another host
//
// Files other than PEM have a socket.trustStorePassword and a socket.keyStorePassword. Options that tune ActiveMQ's own client have no effect.
func ParseURL(s string) (Target, error) {
	t := Target{Randomize: true, InitialDelay: 10 * time.Millisecond, MaxDelay: 500 * time.Millisecond,
		Multiplier: 2, MaxAttempts: -1, StartupAttempts: -1}
	s = normalizeURL(s)
	rest, failover := strings.CutPrefix(s, "failover:")
	if !failover {
		t.MaxAttempts, t.StartupAttempts = 0, 1
		return t, t.add(s)
	}
	addresses, query, err := brokerurl.SplitFlat(rest)
	if err != nil {
		return t, fmt.Errorf("broker URL %q: %w", redact(s), err)
	}
	for _, address := range addresses {
		if err := t.add(address); err != nil {
			return t, err
		}
	}
	return t, t.setOptions(query)
}

// add takes one address. Of its options only the inactivity is ours.
func (t *Target) add(s string) error {
	u, err := url.Parse(s)
	s = redact(s)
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
		return fmt.Errorf("broker URL %q: a client speaks either OpenWire (tcp, nio, ssl) or STOMP (stomp, stomp+ssl) with all its brokers", s)
	}
	if len(t.Addresses) > 0 && sch.secure != t.Secure {
		return fmt.Errorf("broker URL %q: a client speaks with all its brokers over TLS (ssl, stomp+ssl), or with none", s)
	}
	t.OpenWire, t.Secure = sch.openWire, sch.secure
	port := u.Port()
	if port == "" {
		port = sch.port
	}
	t.Addresses = append(t.Addresses, net.JoinHostPort(u.Hostname(), port))
	for name, values := range u.Query() {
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

var password = regexp.MustCompile(`(?i)(password=)[^&),]*`)

// shown returns what an error may repeat of a URL.
func redact(s string) string { return password.ReplaceAllString(s, "$1…") }

// stores are the options of an address for TLS.
var tlsOptions = map[string]func(*sslcontext.Client) *string{
	"socket.trustStore":         func(c *sslcontext.Client) *string { return &c.TrustStore.Path },
	"socket.trustStorePassword": func(c *sslcontext.Client) *string { return &c.TrustStore.Password },
	"socket.keyStore":           func(c *sslcontext.Client) *string { return &c.KeyStore.Path },
	"socket.keyStorePassword":   func(c *sslcontext.Client) *string { return &c.KeyStore.Password },
	"socket.verifyHostName":     nil,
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

// meansSTOMP reports whether a tcp:// address means what it did before there was OpenWire:
// the first of a list that names no port, or STOMP's, and those behind it.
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

// tuning are options of ActiveMQ's own client that change nothing of what is sent and
// received. Those with a dot are groups.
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
	if !startup { // as ActiveMQ's client has it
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
