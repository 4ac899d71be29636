package access_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/ca"
)

func TestLDAPOffersOnlyTheEnabledCiphers(t *testing.T) {
	const suite = tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
	for _, use := range []string{"login", "StartTLS", "permissions"} {
		t.Run(use, func(t *testing.T) {
			offered := make(chan []uint16, 10)
			address := access.FakeDirectory(t, func(c net.Conn) {
				if use == "StartTLS" {
					access.AcceptStartTLS(c)
				}
				_ = tls.Server(c, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
					offered <- hello.CipherSuites
					return nil, net.ErrClosed
				}}).Handshake()
			})
			dir, server := t.TempDir(), `connectionURL="ldaps://`+address+`"`
			module := server
			if use == "StartTLS" {
				module = `startTLS=true connectionURL="ldap://` + address + `"`
			}
			ca.File(t, dir, "login.config", fmt.Appendf(nil, `a { org.apache.activemq.jaas.LDAPLoginModule required %s userSearchMatching="(uid={0})"; };`, module))
			file := ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, `<broker><plugins><jaasAuthenticationPlugin configuration="a"/>
				<authorizationPlugin><map><cachedLDAPAuthorizationMap %s connectionPassword="p"/></map></authorizationPlugin></plugins></broker>`, server))
			cfg, _, err := config.Load(config.Sources{File: file, Options: []string{"-Djdk.tls.client.cipherSuites=" + tls.CipherSuiteName(suite)}})
			if err != nil {
				t.Fatal(err)
			}
			if use == "permissions" {
				_, _, err = cfg.Access.Renewed(t.Context())
			} else {
				_, err = cfg.Access.Enter(access.Attempt{User: "ann", Password: "a"})
			}
			if len(offered) == 0 {
				t.Fatalf("no handshake: %v", err)
			}
			if got := <-offered; !slices.Equal(got, []uint16{suite}) {
				t.Errorf("got the suites %x, want %x", got, suite)
			}
		})
	}
}

func TestLDAPHostName(t *testing.T) {
	const anyHost = "-Dcom.sun.jndi.ldap.object.disableEndpointIdentification=true"
	root := ca.New(t, "root")
	unnamed := func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, nil }
	for name, c := range map[string]struct {
		server *ca.Pair
		option string
		want   bool
	}{
		"common name":          {root.Issue(t, "localhost", unnamed), "", true},
		"other host":           {root.Issue(t, "other", unnamed), "", false},
		"any host":             {root.Issue(t, "other", unnamed), anyHost, true},
		"any host, unknown CA": {ca.New(t, "other").Issue(t, "localhost"), anyHost, false},
	} {
		var secured atomic.Bool
		_, port, _ := net.SplitHostPort(access.FakeDirectory(t, func(conn net.Conn) {
			own := tls.Certificate{Certificate: [][]byte{c.server.Cert.Raw}, PrivateKey: c.server.Key}
			secure := tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{own}})
			secured.Store(secure.Handshake() == nil)
		}))
		dir := t.TempDir()
		ca.File(t, dir, "login.config", fmt.Appendf(nil, `a { org.apache.activemq.jaas.LDAPLoginModule required connectionURL="ldaps://localhost:%s" userSearchMatching="(uid={0})"; };`, port))
		cfg, _, err := config.Load(config.Sources{
			File:    ca.File(t, dir, "activemq.xml", []byte(`<broker><plugins><jaasAuthenticationPlugin configuration="a"/></plugins></broker>`)),
			Options: []string{"-Djavax.net.ssl.trustStore=" + ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert)), c.option},
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := cfg.Access.Enter(access.Attempt{User: "ann", Password: "a"}); secured.Load() != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
