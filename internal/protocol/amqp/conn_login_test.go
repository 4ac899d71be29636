package amqp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A connWithCert simulates a TLS connection with a client certificate.
type connWithCert struct {
	net.Conn
	cert *x509.Certificate
}

func (c connWithCert) TLS() *tls.ConnectionState {
	return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{c.cert}}
}

func guarded(login access.Login) master.Config {
	return master.Config{Access: func() *access.Guard { return &access.Guard{Login: login} }}
}

func passwords() *access.Users {
	users := access.NewUsers()
	users.Add("ann", "secret", "sales")
	return users
}

// beginSASL returns the mechanisms that the broker offers.
func beginSASL(t *testing.T, address string) (*peer, []wire.Symbol) {
	p := dial(t, address)
	p.raw([]byte(wire.ProtocolSASL))
	must[string](t)(p.r.Protocol())
	return p, want[*wire.Mechanisms](p).Mechanisms
}

func (p *peer) writeSASL(body wire.Composite) { p.raw(wire.AppendSASL(nil, body)) }

func TestExternalIsOfferedOnlyIfTheCertificateLogsIn(t *testing.T) {
	subjects, _, err := access.NewCertificates("users", []byte("ann=CN=ann"), "groups", nil, func(s string) (string, error) { return s, nil })
	if err != nil {
		t.Fatal(err)
	}
	certified, guests := access.Certified{Modules: access.Modules{{Flag: access.Required, Check: subjects}}}, passwords()
	guests.AllowAnonymous("anonymous", "guests")
	ann, stranger := ca.New(t, "ann").Cert, ca.New(t, "stranger").Cert
	for name, test := range map[string]struct {
		cfg     master.Config
		cert    *x509.Certificate
		offered bool
	}{
		"certificates":         {guarded(certified), ann, true},
		"both kinds of login":  {guarded(access.Dual{Secure: certified}), ann, true},
		"unknown subject":      {guarded(access.Dual{Secure: certified}), stranger, false},
		"no certificate":       {guarded(certified), nil, false},
		"passwords":            {guarded(passwords()), ann, false},
		"passwords and guests": {guarded(guests), ann, false},
		"no logins":            {master.Config{}, ann, false},
	} {
		solo.Run(t, name, func(t *testing.T) {
			n := solo.Start(t, test.cfg)
			p, offer := beginSASL(t, n.Serve(func(ctx context.Context, conn net.Conn) {
				if test.cert != nil {
					conn = connWithCert{conn, test.cert}
				}
				_ = Serve(ctx, conn, n.Clients(), Options{}) // the test checks errors from the client's side
			}))
			if slices.Contains(offer, "EXTERNAL") != test.offered {
				t.Fatalf("the broker offers %v", offer)
			}
			if test.offered || test.cert == nil {
				p.writeSASL(&wire.Init{Mechanism: "EXTERNAL"})
				if code := want[*wire.Outcome](p).Code; (code == wire.SASLOK) != test.offered {
					t.Errorf("the outcome is %d", code)
				}
			}
		})
	}
}

func TestPlainWithoutInitialResponse(t *testing.T) {
	for password, code := range map[string]uint8{"secret": wire.SASLOK, "wrong": wire.SASLAuth} {
		solo.Run(t, password, func(t *testing.T) {
			_, address := serve(t, guarded(passwords()), Options{})
			p, _ := beginSASL(t, address)
			p.writeSASL(&wire.Init{Mechanism: "PLAIN"})
			if challenge := want[*wire.Challenge](p).Challenge; len(challenge) != 0 {
				t.Errorf("the challenge is %q", challenge)
			}
			p.writeSASL(&wire.Response{Response: []byte("\x00ann\x00" + password)})
			if got := want[*wire.Outcome](p).Code; got != code {
				t.Errorf("the outcome is %d, want %d", got, code)
			}
		})
	}
}

func TestContainerWithSeveralConnections(t *testing.T) {
	durable := &wire.Attach{Name: "d", Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("topic://t"), Durable: wire.DurableUnsettled}, Target: &wire.Target{}}
	wantRefusal := func(t *testing.T, p *peer) {
		t.Helper()
		if e := want[*wire.Close](p).Error; e == nil || e.Condition != wire.InvalidField {
			t.Errorf("the connection ends with %v", e)
		}
	}
	solo.Run(t, "the first has the client id", func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		first, second := open(t, address, "shop"), open(t, address, "shop")
		second.consume(1, "q", 1)
		second.write(durable)
		wantRefusal(t, second)
		first.write(durable)
		if want[*wire.Attach](first).Source == nil {
			t.Error("the first connection gets no durable subscription")
		}
		sole := dial(t, address)
		sole.raw([]byte(wire.ProtocolAMQP))
		sole.write(&wire.Open{ContainerID: "shop", DesiredCapabilities: []wire.Symbol{soleConnection}})
		must[string](t)(sole.r.Protocol())
		want[*wire.Open](sole)
		wantRefusal(t, sole)
	})
	solo.Run(t, "link stealing", func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{WithoutSASL: true, Steal: true})
		first, second := open(t, address, "shop"), open(t, address, "shop")
		want[*wire.Close](first)
		second.write(durable)
		if want[*wire.Attach](second).Source == nil {
			t.Error("the new connection gets no durable subscription")
		}
	})
}

func TestLimitAtLoginIsLogged(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		serve := func(ctx context.Context, conn net.Conn, b broker.Broker) { _ = Serve(ctx, conn, b, withoutSASL) }
		solo.WantLoggedLimit(t, serve, func(address, client string) {
			p := dial(t, address)
			p.raw([]byte(wire.ProtocolAMQP))
			p.write(&wire.Open{ContainerID: client})
			must[string](t)(p.r.Protocol())
			want[*wire.Open](p)
		})
	})
}
