package sslcontext

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/ca"
)

// TestEveryRevocationListCounts: neither the order of the lists, nor their encoding, nor an entry in
// the trust store lets a revoked certificate in.
func TestEveryRevocationListCounts(t *testing.T) {
	now := time.Now()
	root := ca.New(t, "root")
	middle := root.Issue(t, "middle", func(c *x509.Certificate) {
		c.IsCA, c.BasicConstraintsValid, c.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	})
	ann, bob := root.Issue(t, "ann"), middle.Issue(t, "bob")
	end := now.Add(time.Hour)
	older, newer, expired := root.Revoke(t, end), root.Revoke(t, end, ann), root.Revoke(t, now.Add(-time.Hour))
	der := func(list []byte) []byte {
		block, _ := pem.Decode(list)
		return block.Bytes
	}
	delta, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(2), ThisUpdate: now, NextUpdate: end,
		ExtraExtensions: []pkix.Extension{{Id: deltaIndicator, Critical: true, Value: []byte{2, 1, 1}}}}, root.Cert, root.Key)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		lists   []byte
		trusted *ca.Pair // beside the root
		client  *ca.Pair
		want    string
	}{
		"the newer list last":     {slices.Concat(older, newer), root, ann, "CN=ann: it was revoked"},
		"the newer list first":    {slices.Concat(newer, older), root, ann, "CN=ann: it was revoked"},
		"DER":                     {slices.Concat(der(older), der(newer)), root, ann, "CN=ann: it was revoked"},
		"PEM after DER":           {slices.Concat(der(older), newer), root, ann, "CN=ann: it was revoked"},
		"a trusted client":        {newer, ann, ann, "CN=ann: it was revoked"},
		"a trusted authority":     {slices.Concat(middle.Revoke(t, end), root.Revoke(t, end, middle)), middle, bob, "CN=middle: it was revoked"},
		"only a delta list":       {delta, root, ann, "there is no list"},
		"a damaged list":          {slices.Concat(older, bytes.Replace(newer, []byte("\n"), []byte("\n!"), 1)), root, ann, "only 1 of its 2 lists"},
		"a replaced expired list": {slices.Concat(expired, older), root, ann, ""},
	} {
		dir := t.TempDir()
		s := Settings{TrustStore: File{Path: ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert, c.trusted.Cert))}, Revoked: ca.File(t, dir, "revoked", c.lists)}
		m, err := load(&s)
		if err == nil {
			err = m.verify(c.client.Chain(), now)
			if remarks := m.expiryWarnings(&s, now); len(remarks) > 0 {
				t.Errorf("%s: unexpected remarks %v", name, remarks)
			}
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
