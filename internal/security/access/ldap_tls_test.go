package access_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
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
