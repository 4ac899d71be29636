package sslcontext

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"time"
)

// revocations are the certificate revocation lists (CRLs) in a file. Their order does not matter: a
// certificate is revoked if any list from its issuer names it.
type revocations []*revocationList

type revocationList struct {
	*x509.RevocationList
	revoked map[string]time.Time // by serial number
	scope   scope
}

// readLists reads certificate revocation lists in PEM or DER. It fails if any list is unreadable,
// because skipping that list could let a revoked certificate through.
func readLists(data []byte) (revocations, error) {
	var r revocations
	for len(data) > 0 && data[0] == 0x30 { // an ASN.1 SEQUENCE
		l, err := parseList(data)
		if err != nil {
			return nil, err
		}
		r, data = append(r, l), data[len(l.Raw):]
	}
	want := len(r) + bytes.Count(data, []byte("BEGIN X509 CRL"))
	if want == len(r) && (r == nil || len(bytes.TrimSpace(data)) > 0) {
		return nil, errors.New("the file is not a certificate revocation list in PEM or DER format")
	}
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "X509 CRL" {
			continue
		}
		l, err := parseList(block.Bytes)
		if err != nil {
			return nil, err
		}
		r = append(r, l)
	}
	if len(r) != want { // pem.Decode skips damaged blocks
		return nil, fmt.Errorf("only %d of the %d certificate revocation lists in the file are valid PEM", len(r), want)
	}
	return r, nil
}

// parseList reads the list at the start of der.
func parseList(der []byte) (*revocationList, error) {
	l, err := parseAnyVersion(der)
	if err != nil {
		return nil, fmt.Errorf("invalid certificate revocation list: %w", err)
	}
	list := &revocationList{RevocationList: l, revoked: make(map[string]time.Time, len(l.RevokedCertificateEntries))}
	for _, e := range l.Extensions {
		if !e.Id.Equal(issuingDistributionPoint) {
			continue
		}
		if _, err := asn1.Unmarshal(e.Value, &list.scope); err != nil {
			return nil, fmt.Errorf("invalid issuing distribution point in a certificate revocation list: %w", err)
		}
	}
	for _, e := range l.RevokedCertificateEntries {
		list.revoked[string(e.SerialNumber.Bytes())] = e.RevocationTime
	}
	return list, nil
}

// parseAnyVersion is x509.ParseRevocationList, which reads only version 2. A list of version 1 lacks the version
// field [RFC 5280 5.1.2.1], so a copy with that field is parsed. The result has the original, signed bytes.
func parseAnyVersion(der []byte) (*x509.RevocationList, error) {
	var list struct{ Signed, Algorithm, Signature asn1.RawValue }
	rest, err := asn1.Unmarshal(der, &list)
	if err != nil {
		return x509.ParseRevocationList(der) // for its shorter error
	}
	der, signed := der[:len(der)-len(rest)], list.Signed.FullBytes
	if bytes.HasPrefix(list.Signed.Bytes, []byte{asn1.TagInteger}) {
		return x509.ParseRevocationList(der)
	}
	list.Signed.FullBytes, list.Signed.Bytes = nil, append([]byte{asn1.TagInteger, 1, 1}, list.Signed.Bytes...)
	version2, err := asn1.Marshal(list)
	if err != nil {
		return nil, err
	}
	l, err := x509.ParseRevocationList(version2)
	if err != nil {
		return nil, err
	}
	l.Raw, l.RawTBSRevocationList = der, signed
	return l, nil
}

// from reports whether a list has the given issuer. The string types in a name do not matter [RFC 5280 7.1].
func (l *revocationList) from(issuer *pkix.Name) bool {
	return reflect.DeepEqual(l.Issuer.Names, issuer.Names)
}

func (l *revocationList) expired(now time.Time) bool {
	return !l.NextUpdate.IsZero() && now.After(l.NextUpdate)
}

var issuingDistributionPoint = asn1.ObjectIdentifier{2, 5, 29, 28}

// A scope limits a list to some certificates or reasons [RFC 5280 5.2.5]. The zero value limits nothing.
type scope struct {
	Raw   asn1.RawContent
	Point struct {
		Names []asn1.RawValue `asn1:"optional,tag:0"`
	} `asn1:"optional,tag:0"`
	OnlyUsers      bool           `asn1:"optional,tag:1"`
	OnlyCAs        bool           `asn1:"optional,tag:2"`
	OnlyReasons    asn1.BitString `asn1:"optional,tag:3"`
	Indirect       bool           `asn1:"optional,tag:4"`
	OnlyAttributes bool           `asn1:"optional,tag:5"`
}

// allReasons has one bit for each reason of a revocation [RFC 5280 4.2.1.13].
const allReasons = 1<<8 - 1

// reasons returns the reasons for which a list would name a certificate.
func (s *scope) reasons(c *x509.Certificate) (bits int) {
	if s.OnlyAttributes || s.OnlyUsers && c.IsCA || s.OnlyCAs && !c.IsCA || s.otherPoint(c) {
		return 0
	}
	if s.OnlyReasons.Bytes == nil {
		return allReasons
	}
	for i := range 8 {
		bits |= s.OnlyReasons.At(i+1) << i // the first flag is unused
	}
	return bits
}

// otherPoint reports whether both the list and a certificate name the URLs of distribution points, and share none.
func (s *scope) otherPoint(c *x509.Certificate) (other bool) {
	const urlTag = 6
	for _, name := range s.Point.Names {
		for _, url := range c.CRLDistributionPoints {
			if strings.EqualFold(url, string(name.Bytes)) {
				return false
			}
			other = other || name.Tag == urlTag
		}
	}
	return other
}

var deltaIndicator = asn1.ObjectIdentifier{2, 5, 29, 27}

// delta reports whether a list has only the changes since a complete list [RFC 5280 5.2.4].
func (l *revocationList) delta() bool {
	return slices.ContainsFunc(l.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(deltaIndicator) })
}

// check returns an error if a certificate in a chain is revoked. As in Java, every certificate
// below the trust anchor also needs a valid list from its issuer.
func (r revocations) check(chain []*x509.Certificate, now time.Time) error {
	for i, c := range chain {
		if err := r.listed(c); err != nil {
			return err
		}
		if i == len(chain)-1 {
			break
		}
		if err := r.covered(c, chain[i+1], now); err != nil {
			return fmt.Errorf("the certificate of %s: %w", subjectName(c), err)
		}
	}
	return nil
}

// checkKnown is check for the certificates whose issuers have a list. Another broker may use a CA that has none here.
func (r revocations) checkKnown(chain []*x509.Certificate, now time.Time) (err error) {
	for i, c := range chain {
		if slices.ContainsFunc(r, func(l *revocationList) bool { return l.from(&c.Issuer) }) {
			err = cmp.Or(err, r.check(chain[i:min(i+2, len(chain))], now))
		}
	}
	return err
}

// listed returns an error if any list of a certificate's issuer names the certificate.
func (r revocations) listed(c *x509.Certificate) error {
	for _, l := range r {
		if when, ok := l.revoked[string(c.SerialNumber.Bytes())]; ok && l.from(&c.Issuer) {
			return fmt.Errorf("the certificate of %s was revoked on %s", subjectName(c), when.Format(time.DateOnly))
		}
	}
	return nil
}

// anyListed is listed for all certificates of a chain.
func (r revocations) anyListed(chain []*x509.Certificate) (err error) {
	for _, c := range chain {
		err = cmp.Or(err, r.listed(c))
	}
	return err
}

// covered returns an error unless a certificate's issuer has valid lists that cover it for all reasons.
func (r revocations) covered(c, issuer *x509.Certificate, now time.Time) error {
	cause := errors.New("there is no certificate revocation list from its issuer")
	reasons := 0
	for _, l := range r {
		if !l.from(&c.Issuer) || l.delta() {
			continue
		}
		switch err := l.CheckSignatureFrom(issuer); {
		case err != nil:
			cause = fmt.Errorf("the certificate revocation list is not signed by its issuer: %w", err)
		case l.expired(now):
			cause = fmt.Errorf("the certificate revocation list expired on %s", l.NextUpdate.Format(time.DateOnly))
		default:
			if reasons |= l.scope.reasons(c); reasons == allReasons {
				return nil
			}
			cause = errors.New("the valid revocation lists of its issuer cover only other certificates or some reasons: add the complete list to crlPath")
		}
	}
	return cause
}

// expiryWarnings returns a warning for each expired list whose issuer has no other complete list
// that is still valid.
func (r revocations) expiryWarnings(now time.Time) (out []string) {
	for _, l := range r {
		replaces := func(o *revocationList) bool {
			return o.from(&l.Issuer) && !o.expired(now) && !o.delta() && (o.scope.Raw == nil || bytes.Equal(o.scope.Raw, l.scope.Raw))
		}
		if l.expired(now) && !slices.ContainsFunc(r, replaces) {
			out = append(out, fmt.Sprintf("the certificate revocation list of %s expired on %s: all certificates from this CA are rejected", l.Issuer, l.NextUpdate.Format(time.DateOnly)))
		}
	}
	return out
}

// A revocable is a connection, below TLS, that reports its own end and logs why it is aborted.
type revocable interface {
	Context() context.Context // ends with the connection
	Abort(reason error)
}

// A peer is a connection, below TLS, with the verified chain of its other end.
type peer struct {
	conn  net.Conn
	chain []*x509.Certificate
	// needsTrust ends the connection when the trust store drops the peer. Connections between
	// nodes stay, because one wrong file would otherwise stop the cluster.
	needsTrust bool
}

// withdrawn returns why the peer must be disconnected, or nil.
func (m *material) withdrawn(p *peer) error {
	if p.needsTrust && !slices.ContainsFunc(p.chain, m.vouchesFor) {
		return fmt.Errorf("the trustStore no longer contains the certificate of %s or its CA", p.chain[0].Subject)
	}
	return m.revoked.anyListed(p.chain)
}

// vouchesFor reports whether the trust store contains c or its issuer, which may have been renewed.
func (m *material) vouchesFor(c *x509.Certificate) bool {
	return m.trusts(c) || slices.ContainsFunc(m.trusted, func(ca *x509.Certificate) bool {
		return bytes.Equal(c.RawIssuer, ca.RawSubject) && c.CheckSignatureFrom(ca) == nil
	})
}

// track records a connection for closeRevoked. It fails if a reload has revoked the chain during the handshake.
//
// Only a revocable reports its end. Any other connection is forgotten when the garbage collector frees cfg, so
// cfg must belong to that TLS connection alone, and p.conn must not refer to the TLS connection.
func (c *Context) track(cfg *tls.Config, p *peer) error {
	if p.conn != nil && (p.needsTrust || c.settings.Revoked != "") {
		c.peers.Store(p, nil)
		if r, ok := p.conn.(revocable); ok {
			context.AfterFunc(r.Context(), func() { c.peers.Delete(p) })
		} else {
			runtime.AddCleanup(cfg, c.peers.Delete, any(p))
		}
	}
	return c.material.Load().withdrawn(p)
}

// closeRevoked closes the connections of revoked peers and untrusted clients. An expired list or certificate closes none.
func (c *Context) closeRevoked(log *slog.Logger) {
	for key := range c.peers.Range {
		p := key.(*peer)
		err := c.material.Load().withdrawn(p)
		if err == nil {
			continue
		}
		if r, ok := p.conn.(revocable); ok {
			r.Abort(err)
		} else if p.conn.Close() == nil { // an error means that the connection had already ended
			log.Warn("Closed a connection with a revoked or untrusted certificate", "remote", p.conn.RemoteAddr(), "reason", err)
		}
	}
}
