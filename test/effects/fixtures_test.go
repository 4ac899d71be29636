package effects

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// fixtures are the certificates and servers that all scenarios share.
type fixtures struct {
	certs   string // directory
	root    *ca.Pair
	pairs   map[string]*ca.Pair
	servers map[string]string // values of the variables that describe servers
}

func newFixtures(t *testing.T) *fixtures {
	f := &fixtures{certs: t.TempDir(), root: ca.New(t, "root"), pairs: map[string]*ca.Pair{}, servers: map[string]string{}}
	for _, name := range []string{"broker", "ann", "revoked"} {
		f.pairs[name] = f.root.Issue(t, name)
	}
	f.pairs["stranger"] = ca.New(t, "other").Issue(t, "stranger")
	f.pairs["elsewhere"] = f.root.Issue(t, "elsewhere", func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = []string{"cluster.example"}, nil })
	for name, p := range f.pairs {
		ca.File(t, f.certs, name+".pem", p.PEM(t))
	}
	ca.File(t, f.certs, "broker.p12", f.pairs["broker"].Store(t, "keys"))
	ca.File(t, f.certs, "broker.jks", javaKeyStore(t, f.pairs["broker"], "store-password", "key-password"))
	ca.File(t, f.certs, "trust.p12", f.root.TrustStore(t, "trust"))
	ca.File(t, f.certs, "trust.pem", ca.Certificates(f.root.Cert))
	ca.File(t, f.certs, "other.pem", ca.Certificates(f.pairs["stranger"].Issuer.Cert))
	ca.File(t, f.certs, "revoked.crl", f.root.Revoke(t, time.Now().Add(time.Hour), f.pairs["revoked"]))
	return f
}

func javaKeyStore(t *testing.T, p *ca.Pair, storePassword, keyPassword string) []byte {
	key, err := x509.MarshalPKCS8PrivateKey(p.Key)
	store := keystore.New()
	entry := keystore.PrivateKeyEntry{PrivateKey: key, CertificateChain: []keystore.Certificate{{Type: "X509", Content: p.Cert.Raw}}}
	var b bytes.Buffer
	if err = errors.Join(err, store.SetPrivateKeyEntry("broker", entry, []byte(keyPassword)), store.Store(&b, []byte(storePassword))); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// clientTLS returns the TLS settings of a client. The step option tls names the client's
// certificate, or is "none".
func (f *fixtures) clientTLS(o options) *tls.Config {
	c := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	c.RootCAs.AddCert(f.root.Cert)
	if p := f.pairs[o["tls"]]; p != nil {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: [][]byte{p.Cert.Raw}, PrivateKey: p.Key}, nil
		}
	}
	return c
}
