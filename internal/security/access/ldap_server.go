package access

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

// A server is an LDAP server with one or more addresses, and the credentials used to query it.
type server struct {
	urls     []url.URL                 // without their paths
	latest   *atomic.Pointer[endpoint] // the endpoint that last answered a query
	roots    map[int]string            // by index of the URL: its path, to which searches are relative
	timeout  time.Duration             // for one query, with all its requests and endpoints
	patience time.Duration             // for one request, before the other endpoints get their turn
	startTLS bool
	anyHost  bool // the certificate of an ldaps address need not name its host
	tls      *tls.Config
	user     string // bind DN; empty for an anonymous bind
	password string
}

// An endpoint is one IP address of a URL. The name of an Active Directory domain has an address for each domain controller.
type endpoint struct {
	url int // index in urls
	ip  netip.Addr
}

// newServer parses a space-separated list of URLs. The protocol "ssl" changes every URL to ldaps.
func newServer(urls, protocol string) (server, error) {
	s := server{roots: map[int]string{}, latest: new(atomic.Pointer[endpoint]), tls: new(tls.Config)}
	s.latest.Store(new(endpoint))
	for text := range strings.FieldsSeq(urls) {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "ldap" && u.Scheme != "ldaps" || u.Host == "" {
			return s, fmt.Errorf("invalid connectionURL %q: use ldap://HOST or ldaps://HOST", text)
		}
		if strings.EqualFold(protocol, "ssl") {
			u.Scheme = "ldaps"
		}
		s.roots[len(s.urls)] = strings.TrimPrefix(u.Path, "/")
		s.urls = append(s.urls, url.URL{Scheme: u.Scheme, Host: u.Host})
	}
	if len(s.urls) == 0 {
		return s, errors.New("no connectionURL is set: use ldap://HOST or ldaps://HOST")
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

func (s *server) name() string {
	var all []string
	for _, u := range s.urls {
		all = append(all, u.Scheme+"://"+u.Host)
	}
	return strings.Join(all, " ")
}

// A rejection is a server's decision about a user. No other endpoint is asked, because a second wrong password would count
// towards a lockout, and a replica may not know of a lockout yet.
type rejection struct{ error }

func (r rejection) Unwrap() error { return r.error }

// ask runs a query at one endpoint after another, until the query returns nil or a rejection. Each endpoint first gets
// s.patience for each request. Those that were too slow then share the remaining time.
func (s *server) ask(ctx context.Context, query func(*ldapConn) error) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	var errs []error
	var slow []endpoint
	for at, err := range s.endpoints(ctx) {
		began := time.Now()
		if err == nil {
			err = s.askAt(ctx, at, s.patience, query)
		}
		switch {
		case answered(err):
			return err
		case at.ip.IsValid() && ctx.Err() == nil && time.Since(began) >= s.patience:
			slow = append(slow, at)
		default:
			errs = append(errs, err)
		}
	}
	end, _ := ctx.Deadline()
	for i, at := range slow {
		err := s.askAt(ctx, at, time.Until(end)/time.Duration(len(slow)-i), query)
		if answered(err) {
			return err
		}
		errs = append(errs, err)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		errs = append(errs, fmt.Errorf("no complete answer within %v", s.timeout))
	}
	return fmt.Errorf("LDAP server %s: %w", s.name(), errors.Join(errs...))
}

func answered(err error) bool {
	_, refused := errors.AsType[rejection](err)
	return err == nil || refused
}

// endpoints returns all endpoints, beginning with the one that last answered. It returns an error in place of the endpoints
// of an unknown host.
func (s *server) endpoints(ctx context.Context) iter.Seq2[endpoint, error] {
	return func(yield func(endpoint, error) bool) {
		latest := s.latest.Load()
		for i := range s.urls {
			at := (latest.url + i) % len(s.urls)
			ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", s.urls[at].Hostname())
			if err != nil && !yield(endpoint{}, err) {
				return
			}
			first := max(slices.Index(ips, latest.ip), 0)
			for _, ip := range slices.Concat(ips[first:], ips[:first]) {
				if !yield(endpoint{at, ip}, nil) {
					return
				}
			}
		}
	}
}

// askAt runs a query on a new connection. The limit applies to connecting, and to each request.
func (s *server) askAt(ctx context.Context, at endpoint, limit time.Duration, query func(*ldapConn) error) error {
	u := &s.urls[at.url]
	port := cmp.Or(u.Port(), map[string]string{"ldap": ldap.DefaultLdapPort, "ldaps": ldap.DefaultLdapsPort}[u.Scheme])
	raw, err := (&net.Dialer{Timeout: limit}).DialContext(ctx, "tcp", net.JoinHostPort(at.ip.Unmap().String(), port))
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	c, err := s.handshake(raw, u, limit)
	if err != nil {
		return err
	}
	defer c.Close()
	err = query(&ldapConn{Conn: c, root: s.roots[at.url], firstRoot: s.roots[0], limit: limit})
	if answered(err) {
		s.latest.Store(&at)
	}
	return err
}

// handshake starts TLS, if it is configured, and binds. It closes raw after an error.
func (s *server) handshake(raw net.Conn, u *url.URL, limit time.Duration) (*ldap.Conn, error) {
	defer time.AfterFunc(limit, func() { raw.Close() }).Stop() // the library has no timeout for a TLS handshake
	conn := raw
	if u.Scheme == "ldaps" {
		secure := sslcontext.Conn{Conn: tls.Client(raw, s.tlsFor(u))}
		if err := secure.Handshake(); err != nil {
			raw.Close()
			return nil, err
		}
		conn = secure
	}
	c := ldap.NewConn(conn, u.Scheme == "ldaps")
	c.Start()
	c.SetTimeout(limit)
	var err error
	if s.startTLS && u.Scheme == "ldap" {
		err = c.StartTLS(s.tlsFor(u))
	}
	if err == nil {
		err = s.bind(c)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (s *server) tlsFor(u *url.URL) *tls.Config {
	if s.anyHost && u.Scheme == "ldaps" {
		return sslcontext.ForAnyHost(s.tls, u.Hostname())
	}
	return sslcontext.ForHost(s.tls, u.Hostname())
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
