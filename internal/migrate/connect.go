package migrate

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/client/endpoint"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// A Broker holds the address of a broker and the credentials for it.
type Broker struct {
	URL            string // an OpenWire URL in the syntax of endpoint.ParseURL
	User, Password string
	TLS            *tls.Config // for ssl:// addresses; nil trusts the CAs of the system
}

// parseURL parses the URL and checks that it is an OpenWire URL.
func (b *Broker) parseURL() (endpoint.Target, error) {
	t, err := endpoint.ParseURL(b.URL)
	if err == nil && !t.OpenWire {
		err = fmt.Errorf("broker URL %q is not an OpenWire URL: use tcp://host:61616 or ssl://host:61617", b.URL)
	}
	return t, err
}

// hasLogin reports whether the command presents a name, a password, a token or a client certificate.
func (b *Broker) hasLogin() bool {
	return b.User+b.Password != "" || b.TLS != nil && len(b.TLS.Certificates) > 0 || strings.Contains(b.URL, "socket.keyStore=")
}

// waitReporterKey is the context key of the function that reports why a connection attempt is
// waiting.
type waitReporterKey struct{}

// withWaitReporter returns a context that makes reportWait pass its text to Options.Say. An
// unchanged text is reported at most once in 30 seconds.
func (o *Options) withWaitReporter(ctx context.Context) context.Context {
	var last string
	var at time.Time
	return context.WithValue(ctx, waitReporterKey{}, func(text string) {
		if text != last || time.Since(at) > 30*time.Second {
			last, at = text, time.Now()
			o.warn("%s", text)
		}
	})
}

func reportWait(ctx context.Context, format string, args ...any) {
	if say, ok := ctx.Value(waitReporterKey{}).(func(string)); ok && ctx.Err() == nil {
		say(strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; "))
	}
}

// connectionIDPrefix is the prefix of the ids of all connections that this package opens.
const connectionIDPrefix = "ID:quorate-migrate-"

// dialTimeout limits the time to connect to one address and log in. It must exceed the five seconds for which Quorate
// can delay the refusal of a password.
const dialTimeout = 10 * time.Second

// connect logs in at the first address that accepts the connection. For a failover: URL it retries
// according to the URL's options. It does not retry after the broker has refused the login.
func (b *Broker) connect(ctx context.Context, o peer.Options) (*connection, error) {
	t, err := b.parseURL()
	if err != nil {
		return nil, err
	}
	o.Login.UserName, o.Login.Password, o.Inactivity = b.User, b.Password, t.Inactivity
	delay := t.InitialDelay
	for round := 1; ; round++ {
		conn, err := b.dialAny(ctx, &t, o)
		if err == nil {
			return conn, nil
		}
		if _, refused := errors.AsType[*peer.Refused](err); refused || t.StartupAttempts >= 0 && round >= t.StartupAttempts {
			return nil, err
		}
		reportWait(ctx, "waiting for a broker at %s: %v", strings.Join(t.Addresses, ", "), err)
		if stopped := timing.Sleep(ctx, delay); stopped != nil {
			return nil, errors.Join(stopped, err)
		}
		delay = timing.Backoff{Min: t.InitialDelay, Max: t.MaxDelay}.Next(delay)
	}
}

// connectAs logs in with a client id, which only one connection can use at a time. If the id is in
// use, connectAs retries for up to clientIDTimeout, because the id of a killed migration stays in
// use until the broker detects the dead connection.
func (b *Broker) connectAs(ctx context.Context, client string) (*connection, error) {
	for began := time.Now(); ; {
		conn, err := b.connect(ctx, peer.Options{Login: wire.ConnectionInfo{ClientID: client}})
		refused, ok := errors.AsType[*peer.Refused](err)
		if !ok || !strings.Contains(refused.Class, "InvalidClientID") {
			return conn, err
		}
		if time.Since(began) > clientIDTimeout {
			return nil, fmt.Errorf("%w: %s", errInUse, refused.Message)
		}
		if time.Since(began) > 2*time.Second {
			reportWait(ctx, "waiting up to %v for the client id %q, which another connection uses", clientIDTimeout, client)
		}
		if err := timing.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// clientIDTimeout is the longest time that a broker may need to detect a dead connection.
const clientIDTimeout = 35 * time.Second

// errInUse means that another connection is using a client id.
var errInUse = errors.New("its client id is in use")

func (b *Broker) dialAny(ctx context.Context, t *endpoint.Target, o peer.Options) (*connection, error) {
	var errs []error
	for _, address := range t.Addresses {
		conn, err := b.dial(ctx, t, address, o)
		if err == nil {
			return conn, nil
		}
		err = fmt.Errorf("%s: %w", address, err)
		if _, refused := errors.AsType[*peer.Refused](err); refused {
			return nil, err
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

func (b *Broker) dial(ctx context.Context, t *endpoint.Target, address string, o peer.Options) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	socket, err := endpoint.Connect(ctx, t, address, b.TLS)
	if err != nil {
		return nil, err
	}
	conn := &connection{wake: make(chan struct{}, 1), addresses: strings.Join(t.Addresses, ",")}
	if o.Login.ConnectionID == nil {
		o.Login.ConnectionID = &wire.ConnectionID{Value: connectionIDPrefix + rand.Text()}
	}
	o.Handle = conn.handle
	if conn.Peer, err = peer.Open(ctx, socket, o); err != nil {
		if _, refused := errors.AsType[*peer.Refused](err); !refused && !errors.Is(ctx.Err(), context.Canceled) {
			err = fmt.Errorf("the port is open but did not complete the OpenWire handshake within %v; check that it is the OpenWire port (usually 61616) and whether it needs ssl://: %w", dialTimeout, err)
		}
		return nil, err
	}
	if err := conn.checkRelease(); err != nil {
		conn.disconnect()
		return nil, err
	}
	conn.producer = conn.Producer(1)
	if err := conn.Ask(ctx, &wire.ProducerInfo{ProducerID: conn.producer}); err != nil {
		conn.Break(err)
		return nil, err
	}
	return conn, nil
}
