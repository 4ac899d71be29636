package access

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-ldap/ldap/v3"
)

// A server is an LDAP server with one or more addresses, and the credentials used to query it.
type server struct {
	urls     []string
	latest   *atomic.Int32  // index of the URL that last responded
	roots    map[int]string // by index of the URL: its path, to which searches are relative
	startTLS bool
	tls      *tls.Config
	user     string // bind DN; empty for an anonymous bind
	password string
}

// newServer parses a space-separated list of URLs. The protocol "ssl" changes every URL to ldaps.
func newServer(urls, protocol string) (server, error) {
	s := server{urls: strings.Fields(urls), roots: map[int]string{}, latest: new(atomic.Int32), tls: new(tls.Config)}
	if len(s.urls) == 0 {
		return s, errors.New("no connectionURL is set: use ldap://HOST or ldaps://HOST")
	}
	for i, text := range s.urls {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "ldap" && u.Scheme != "ldaps" || u.Host == "" {
			return s, fmt.Errorf("invalid connectionURL %q: use ldap://HOST or ldaps://HOST", text)
		}
		if strings.EqualFold(protocol, "ssl") {
			u.Scheme = "ldaps"
		}
		s.roots[i] = strings.TrimPrefix(u.Path, "/")
		s.urls[i] = u.Scheme + "://" + u.Host
	}
	return s, nil
}

// unencrypted reports whether any address is used without TLS.
func (s *server) unencrypted() bool { return !s.startTLS && strings.Contains(s.name(), "ldap://") }

// trust applies the settings of outgoing TLS connections, if any address is used with TLS.
func (s *server) trust(apply func(*tls.Config) error) error {
	if !s.startTLS && !strings.Contains(s.name(), "ldaps://") {
		return nil
	}
	return apply(s.tls)
}

// checkMechanism refuses a SASL mechanism on a connection without TLS. Every bind is a simple one, which would
// expose the password that the mechanism protects.
func (s *server) checkMechanism(name string) error {
	if s.unencrypted() && name != "" && !strings.EqualFold(name, "none") && !strings.EqualFold(name, "simple") {
		return fmt.Errorf("authentication %q is not supported, and a simple bind would send passwords unencrypted: use ldaps://, or set authentication to simple", name)
	}
	return nil
}

// absoluteDN appends the first root to a relative distinguished name.
func (s *server) absoluteDN(name string) string { return strings.Trim(name+","+s.roots[0], ",") }

func (s *server) name() string { return strings.Join(s.urls, " ") }

// An ldapConn is a connection to one address of a server.
type ldapConn struct {
	*ldap.Conn
	root, firstRoot string
}

// rebase moves a result of absoluteDN below the root of this address.
func (c *ldapConn) rebase(dn string) string {
	if c.firstRoot == "" { // the configured name is absolute
		return cmp.Or(dn, c.root)
	}
	return strings.TrimSuffix(dn, c.firstRoot) + cmp.Or(c.root, c.firstRoot)
}

// connect connects to the server, starting with the URL that last responded and then trying the
// others. The context must have a deadline.
func (s *server) connect(ctx context.Context) (*ldapConn, error) {
	end, _ := ctx.Deadline()
	var errs []error
	latest := int(s.latest.Load())
	for i := range s.urls {
		share := time.Until(end) / time.Duration(len(s.urls)-i) // divide the remaining time, so that a dead address leaves time for the others
		at := (latest + i) % len(s.urls)
		c, err := s.connectTo(ctx, s.urls[at], share)
		if err == nil {
			s.latest.Store(int32(at))
			return &ldapConn{c, s.roots[at], s.roots[0]}, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// connectTo connects to one address and binds.
func (s *server) connectTo(ctx context.Context, address string, within time.Duration) (*ldap.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	raw, err := s.dial(ctx, u)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { raw.Close() })() // the library has no timeout for the StartTLS handshake
	c := ldap.NewConn(raw, u.Scheme == "ldaps")
	c.Start()
	c.SetTimeout(within)
	if err := s.handshake(c, u); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (s *server) dial(ctx context.Context, u *url.URL) (net.Conn, error) {
	if u.Scheme == "ldaps" {
		d := tls.Dialer{Config: s.tls}
		return d.DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), ldap.DefaultLdapsPort)))
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), ldap.DefaultLdapPort)))
}

// handshake performs StartTLS, if it is configured, and binds.
func (s *server) handshake(c *ldap.Conn, u *url.URL) error {
	if s.startTLS && u.Scheme == "ldap" {
		host := s.tls.Clone()
		host.ServerName = u.Hostname()
		if err := c.StartTLS(host); err != nil {
			return err
		}
	}
	return s.bind(c)
}

func (s *server) bind(c *ldap.Conn) error {
	if s.user == "" {
		return c.UnauthenticatedBind("")
	}
	if err := c.Bind(s.user, s.password); err != nil {
		return fmt.Errorf("log in as connectionUsername %s: %w", s.user, err)
	}
	return nil
}
