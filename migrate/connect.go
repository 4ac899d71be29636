package migrate

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// A Broker says where one of the two brokers is, and who uses it.
type Broker struct {
	URL            string // as client.ParseURL takes it, for OpenWire
	User, Password string
	TLS            *tls.Config // of ssl:// addresses; nil trusts the authorities of this machine
}

// target reads the URL.
func (b *Broker) target() (client.Target, error) {
	t, err := client.ParseURL(b.URL)
	if err == nil && !t.OpenWire {
		err = fmt.Errorf("broker URL %q: messages are moved over OpenWire: write tcp://host:61616, or ssl://host:61617", b.URL)
	}
	return t, err
}

// announcer is the context key of the function that reports why a connection attempt waits.
type announcer struct{}

// announcing returns a context in which each reason for waiting is passed to Say, once in 30 seconds at most.
func (o *Options) announcing(ctx context.Context) context.Context {
	var last string
	var at time.Time
	return context.WithValue(ctx, announcer{}, func(text string) {
		if text != last || time.Since(at) > 30*time.Second {
			last, at = text, time.Now()
			o.say("%s", text)
		}
	})
}

func announce(ctx context.Context, format string, args ...any) {
	if say, ok := ctx.Value(announcer{}).(func(string)); ok && ctx.Err() == nil {
		say(strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; "))
	}
}

// ownConnection begins the ids of the connections of this package.
const ownConnection = "ID:quorate-migrate-"

// dialTime bounds connecting to one address, and logging in there.
const dialTime = 5 * time.Second

// connect logs in at the first address that lets it in. A URL with failover: is tried again as it
// says. A refusal ends that at once.
func (b *Broker) connect(ctx context.Context, o peer.Options) (*link, error) {
	t, err := b.target()
	if err != nil {
		return nil, err
	}
	o.Login.UserName, o.Login.Password = b.User, b.Password
	delay := t.InitialDelay
	for round := 1; ; round++ {
		l, err := b.anyOf(ctx, &t, o)
		if err == nil {
			return l, nil
		}
		if _, refused := errors.AsType[*peer.Refused](err); refused || t.StartupAttempts >= 0 && round >= t.StartupAttempts {
			return nil, err
		}
		announce(ctx, "waiting for a broker at %s: %v", strings.Join(t.Addresses, ", "), err)
		if stopped := rest(ctx, delay); stopped != nil {
			return nil, errors.Join(stopped, err)
		}
		delay = min(2*delay, t.MaxDelay)
	}
}

// as logs in under a client id, which one connection has at a time. That of a command that was killed
// is free again when the broker has noticed.
func (b *Broker) as(ctx context.Context, client string) (*link, error) {
	for began := time.Now(); ; {
		l, err := b.connect(ctx, peer.Options{Login: wire.ConnectionInfo{ClientID: client}})
		refused, ok := errors.AsType[*peer.Refused](err)
		if !ok || !strings.Contains(refused.Class, "InvalidClientID") {
			return l, err
		}
		if time.Since(began) > noticed {
			return nil, fmt.Errorf("%w: %s", errInUse, refused.Message)
		}
		if time.Since(began) > 2*time.Second {
			announce(ctx, "waiting up to %v for the client id %q, which another connection uses", noticed, client)
		}
		if err := rest(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// noticed is how long a broker may take to notice that a connection has gone.
const noticed = 35 * time.Second

// errInUse says that somebody is connected under a client id.
var errInUse = errors.New("its client id is in use")

func (b *Broker) anyOf(ctx context.Context, t *client.Target, o peer.Options) (*link, error) {
	var errs []error
	for _, address := range t.Addresses {
		l, err := b.dial(ctx, t, address, o)
		if err == nil {
			return l, nil
		}
		err = fmt.Errorf("%s: %w", address, err)
		if _, refused := errors.AsType[*peer.Refused](err); refused {
			return nil, err
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

func (b *Broker) dial(ctx context.Context, t *client.Target, address string, o peer.Options) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	conn, err := client.Connect(ctx, t, address, b.TLS)
	if err != nil {
		return nil, err
	}
	l := &link{wake: make(chan struct{}, 1), addresses: strings.Join(t.Addresses, ",")}
	if o.Login.ConnectionID == nil {
		o.Login.ConnectionID = &wire.ConnectionID{Value: ownConnection + rand.Text()}
	}
	o.Handle = l.take
	if l.Peer, err = peer.Open(ctx, conn, o); err != nil {
		if _, refused := errors.AsType[*peer.Refused](err); !refused && !errors.Is(ctx.Err(), context.Canceled) {
			err = fmt.Errorf("the port is open but did not complete the OpenWire handshake within %v; check that it is the OpenWire port (usually 61616) and whether it needs ssl://: %w", dialTime, err)
		}
		return nil, err
	}
	l.producer = l.Producer(1)
	if err := l.Ask(ctx, &wire.ProducerInfo{ProducerID: l.producer}); err != nil {
		l.Break(err)
		return nil, err
	}
	return l, nil
}
