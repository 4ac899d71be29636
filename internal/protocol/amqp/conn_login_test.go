package amqp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"

	client "github.com/Azure/go-amqp"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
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

// TestExternal checks that SASL EXTERNAL is accepted only from a client with a certificate.
func TestExternal(t *testing.T) {
	cert := ca.New(t, "ann").Cert
	for name, wrap := range map[string]func(net.Conn) net.Conn{
		"with a certificate":    func(c net.Conn) net.Conn { return connWithCert{c, cert} },
		"without a certificate": func(c net.Conn) net.Conn { return c },
	} {
		solo.Run(t, name, func(t *testing.T) {
			n := solo.Start(t, master.Config{})
			address := n.Serve(func(ctx context.Context, conn net.Conn) { _ = Serve(ctx, wrap(conn), n.Clients(), Options{}) })
			conn, err := client.NewConn(testContext(t), solo.Dial(t, address), &client.ConnOptions{SASLType: client.SASLTypeExternal("")})
			if err == nil {
				conn.Close()
			}
			if wanted := name == "with a certificate"; (err == nil) != wanted {
				t.Errorf("the login ends with %v", err)
			}
		})
	}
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
