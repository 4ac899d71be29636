package endpoint

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

func TestParseURL(t *testing.T) {
	base := Target{Randomize: true, InitialDelay: 10 * time.Millisecond, MaxDelay: 500 * time.Millisecond, Multiplier: 2, MaxAttempts: -1, StartupAttempts: -1}
	with := func(change func(*Target)) Target { t := base; change(&t); return t }
	both := []string{"h1:61613", "h2:61614"}
	for url, want := range map[string]Target{
		"stomp://h:1":              with(func(t *Target) { t.Addresses, t.MaxAttempts, t.StartupAttempts = []string{"h:1"}, 0, 1 }),
		"stomp://h":                with(func(t *Target) { t.Addresses, t.MaxAttempts, t.StartupAttempts = []string{"h:61613"}, 0, 1 }),
		"failover:stomp://h:1":     with(func(t *Target) { t.Addresses = []string{"h:1"} }),
		"failover:(stomp://[::1])": with(func(t *Target) { t.Addresses = []string{"[::1]:61613"} }),
		"nio://h": with(func(t *Target) {
			t.Addresses, t.OpenWire, t.MaxAttempts, t.StartupAttempts = []string{"h:61616"}, true, 0, 1
		}),
		"tcp://h": with(func(t *Target) { t.Addresses, t.MaxAttempts, t.StartupAttempts = []string{"h:61613"}, 0, 1 }),
		"failover:(tcp://h1:61613,tcp://h2:61614)": with(func(t *Target) { t.Addresses = both }),
		"tcp://h:1?wireFormat.maxInactivityDuration=2000": with(func(t *Target) {
			t.Addresses, t.OpenWire, t.MaxAttempts, t.StartupAttempts, t.Inactivity = []string{"h:1"}, true, 0, 1, 2*time.Second
		}),
		"failover:(tcp://h1:1,nio://[::1])?timeout=3000&jms.useAsyncSend=true&wireFormat.maxInactivityDuration=0": with(func(t *Target) {
			t.Addresses, t.OpenWire, t.Timeout, t.Inactivity = []string{"h1:1", "[::1]:61616"}, true, 3*time.Second, -1
		}),
		"failover:(stomp://h1:61613,stomp://h2:61614)":   with(func(t *Target) { t.Addresses = both }),
		"failover://(stomp://h1:61613,stomp://h2:61614)": with(func(t *Target) { t.Addresses = both }),
		"failover:(stomp://h1:61613?wireFormat.maxFrameSize=1,stomp://h2:61614)?randomize=false&initialReconnectDelay=50&maxReconnectDelay=1000&backOffMultiplier=1.5&maxReconnectAttempts=3&startupMaxReconnectAttempts=2": {
			Addresses: both, InitialDelay: 50 * time.Millisecond, MaxDelay: time.Second, Multiplier: 1.5, MaxAttempts: 3, StartupAttempts: 2},
		"failover:(stomp://h:1)?useExponentialBackOff=false": with(func(t *Target) { t.Addresses, t.Multiplier = []string{"h:1"}, 1 }),
	} {
		if got, err := ParseURL(url); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\n got %+v, %v\nwant %+v", url, got, err, want)
		}
	}
	for _, url := range []string{"", "http://h", "failover:", "failover:(stomp://h", "failover:(stomp://h)?nonsense=1",
		"failover:(stomp://h)?maxReconnectDelay=-1", "failover:(stomp://h)?backOffMultiplier=NaN", "stomp://",
		"failover:(stomp://h,nio://h)", "failover:(tcp://h:1,stomp://h)", "tcp://h?wireFormat.maxInactivityDuration=soon", "failover:(tcp://h)?timeout=-2"} {
		if got, err := ParseURL(url); err == nil {
			t.Errorf("%q was accepted: %+v", url, got)
		}
	}
}

// TestURLsAsTyped checks that common variations of a URL are accepted, or rejected with a helpful
// error.
func TestURLsAsTyped(t *testing.T) {
	for url, want := range map[string]string{
		" stomp://h:1 ": "h:1", "'stomp://h:1'": "h:1", "STOMP://h:1": "h:1", "Failover:(stomp://h:1)": "h:1", "failover:(stomp://h:1,)": "h:1", "stomp://h:1/": "h:1",
		"h:1": "write stomp://h:1 or tcp://h:1", "stomp:h:1": "use tcp://host:61616", "localhost": "use tcp://host:61616", "(stomp://h:1)": "use tcp://host:61616",
		"stomp://a:1,stomp://b:1": "several addresses need failover", "stomp://a:1,b:1": "several addresses need failover", "a:1,b:1": "several addresses need failover",
		"failover:(stomp://a:1;stomp://b:1)": "commas between them", "http://h:1": "use tcp://host:61616",
	} {
		got, err := ParseURL(url)
		if want == "h:1" && (err != nil || !slices.Equal(got.Addresses, []string{want})) || want != "h:1" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %q, %v; want %q", url, got.Addresses, err, want)
		}
	}
}

// TestURLsWithTLS checks that TLS options apply to all addresses, and that errors do not contain
// passwords.
func TestURLsWithTLS(t *testing.T) {
	for url, want := range map[string]Target{
		"ssl://h?socket.trustStore=ca.pem&socket.verifyHostName=false": {Addresses: []string{"h:61617"}, OpenWire: true, Secure: true,
			Stores: sslcontext.Client{TrustStore: sslcontext.File{Path: "ca.pem"}, AnyHost: true}},
		"failover:(ssl://h)?socket.trustStore=ca.pem&socket.verifyHostName=false&socket.keyStore=b&nested.socket.keyStore=a": {Addresses: []string{"h:61617"}, OpenWire: true, Secure: true,
			Stores: sslcontext.Client{TrustStore: sslcontext.File{Path: "ca.pem"}, KeyStore: sslcontext.File{Path: "a"}}},
		"stomp+ssl://h": {Addresses: []string{"h:61614"}, Secure: true},
		"failover:(nio+ssl://h1:1,ssl://h2:2)?nested.socket.keyStore=a.p12&nested.socket.keyStorePassword=x": {Addresses: []string{"h1:1", "h2:2"}, OpenWire: true, Secure: true,
			Stores: sslcontext.Client{KeyStore: sslcontext.File{Path: "a.p12", Password: "x"}}},
	} {
		got, err := ParseURL(url)
		if err != nil || !slices.Equal(got.Addresses, want.Addresses) || got.OpenWire != want.OpenWire || got.Secure != want.Secure || got.Stores != want.Stores {
			t.Errorf("%s: got %+v, %v", url, got, err)
		}
	}
	for _, url := range []string{"failover:(ssl://h,tcp://h)", "failover:(ssl://h,stomp+ssl://h)", "ssl://h?socket.verifyHostName=maybe",
		"ssl://h?socket.trustStore=ca.jks;socket.trustStorePassword=s3cret", "ssl://h?socket.trustStore=%CONF%/ca.pem",
		"ssl://?socket.trustStorePassword=s3cret", "failover:(ssl://h?socket.trustStorePassword=s3cret", "failover:(ssl://h)?nested.socket.keyStorePassword=s3cret&%zz", "gopher://h?socket.keyStorePassword=s3cret"} {
		if _, err := ParseURL(url); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v", url, err)
		}
	}
}
