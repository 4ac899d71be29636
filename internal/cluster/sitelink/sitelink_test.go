package sitelink

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/testkit/faultfs"
)

const secretText = "the text of a message"

// A console counts the requests that reach it.
type console struct {
	*httptest.Server
	key      nodekey.Public
	members  atomic.Pointer[[]nodekey.Public]
	requests atomic.Int32
}

type acceptingListener struct {
	net.Listener
	server *Server
}

func (l acceptingListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if accepted, err := l.server.Accept(context.Background(), c); err == nil {
			return accepted, nil
		}
		c.Close()
	}
}

type connKey struct{}

func newConsole(t *testing.T) *console {
	c, key := &console{}, nodekey.New(nodekey.NewSeed())
	c.key = key.Public()
	c.announce()
	server := &Server{Key: key, Members: func() []nodekey.Public { return *c.members.Load() }}
	c.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.requests.Add(1)
		server.Announce(w.Header(), r.Context().Value(connKey{}).(net.Conn))
		_, _ = io.WriteString(w, secretText)
	}))
	c.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	c.Listener = acceptingListener{c.Listener, server}
	c.Start()
	t.Cleanup(c.Close)
	return c
}

func (c *console) announce(members ...*console) {
	var keys []nodekey.Public
	for _, m := range members {
		keys = append(keys, m.key)
	}
	c.members.Store(&keys)
}

// newPlainConsole returns a console without a key, like that of an HTTP proxy.
func newPlainConsole(t *testing.T) *console {
	c := &console{}
	c.Server = httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { c.requests.Add(1) }))
	t.Cleanup(c.Close)
	return c
}

// A site is the client's side. It records the traffic, and makes the loopback interface look like a network.
type site struct {
	t     *testing.T
	cfg   Config
	local bool

	mu   sync.Mutex
	wire bytes.Buffer
}

func newSite(t *testing.T, consoles ...*console) *site {
	s := &site{t: t, cfg: Config{FS: vfs.NewMem(), Dir: "/", Log: slog.New(slog.DiscardHandler)}}
	for _, c := range consoles {
		s.cfg.URLs = append(s.cfg.URLs, c.URL)
	}
	return s
}

type recordedConn struct {
	net.Conn
	site *site
}

func (c recordedConn) record(p []byte) {
	c.site.mu.Lock()
	defer c.site.mu.Unlock()
	c.site.wire.Write(p)
}

func (c recordedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.record(p[:n])
	return n, err
}

func (c recordedConn) Write(p []byte) (int, error) {
	c.record(p)
	return c.Conn.Write(p)
}

func (c recordedConn) RemoteAddr() net.Addr {
	if c.site.local {
		return c.Conn.RemoteAddr()
	}
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} // never dialed
}

// start returns the client of a new process.
func (s *site) start() *http.Client {
	client := newClient(s.cfg, &tls.Config{}, func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !strings.HasPrefix(addr, "127.0.0.1:") {
			return nil, errors.New("dialed " + addr)
		}
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		return recordedConn{c, s}, err
	})
	s.t.Cleanup(client.CloseIdleConnections)
	return client
}

func get(client *http.Client, url string) (*http.Response, error) {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.SetBasicAuth("ops", "password")
	req.Close = true
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp, err
}

// expect checks the result of a request, and that a refused console has not received it.
func expect(t *testing.T, client *http.Client, c *console, want error) {
	t.Helper()
	before := c.requests.Load()
	if _, err := get(client, c.URL); !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
	if received := c.requests.Load() > before; received != (want == nil) {
		t.Errorf("request received: %v", received)
	}
}

func TestNothingIsPlainText(t *testing.T) {
	c := newConsole(t)
	s := newSite(t, c)
	expect(t, s.start(), c, nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	if wire := s.wire.String(); wire == "" || strings.Contains(wire, "Authorization") || strings.Contains(wire, secretText) {
		t.Errorf("the connection has carried %q", wire)
	}
}

func TestPortStillServesPlainHTTP(t *testing.T) {
	c := newConsole(t)
	c.announce(c)
	if resp, err := get(c.Client(), c.URL); err != nil || resp.Header.Get(keysHeader) != "" {
		t.Errorf("got %v, %v", resp, err)
	}
	browser := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	if _, err := get(browser, "https://"+c.Listener.Addr().String()); err == nil {
		t.Error("the port has served HTTPS")
	}
}

func TestOnlyFirstContactIsTrusted(t *testing.T) {
	first, stranger := newConsole(t), newConsole(t)
	s := newSite(t, first, stranger)
	client := s.start()
	expect(t, client, first, nil)
	expect(t, client, stranger, ErrUnknownKey)

	client = s.start()
	expect(t, client, stranger, ErrUnknownKey)
	expect(t, client, first, nil)
	if _, err := get(client, stranger.URL); err == nil || !strings.Contains(err.Error(), stranger.key.String()) || !strings.Contains(err.Error(), "followKeys") {
		t.Errorf("the error lacks the key or the remedy: %v", err)
	}
}

func TestChangedMembersAreLearned(t *testing.T) {
	a, b, c := newConsole(t), newConsole(t), newConsole(t)
	s := newSite(t, a, b, c)
	client := s.start()
	a.announce(a, b)
	expect(t, client, a, nil)
	expect(t, client, b, nil) // its empty list changes nothing
	expect(t, client, a, nil)
	expect(t, client, c, ErrUnknownKey)
	b.announce(b, c)
	expect(t, client, b, nil)
	for _, client := range []*http.Client{client, s.start()} {
		expect(t, client, a, ErrUnknownKey)
		expect(t, client, c, nil)
	}
}

func TestConfiguredKeyReplacesFirstContact(t *testing.T) {
	a, b := newConsole(t), newConsole(t)
	s := newSite(t, a, b)
	s.cfg.Keys = []nodekey.Public{a.key}
	client := s.start()
	expect(t, client, b, ErrUnknownKey)
	a.announce(a, b)
	expect(t, client, a, nil)
	expect(t, client, b, nil)
}

func TestPinsBelongToTheSite(t *testing.T) {
	a, b := newConsole(t), newConsole(t)
	s := newSite(t, a)
	expect(t, s.start(), a, nil)
	s.cfg.URLs = []string{a.URL, b.URL}
	expect(t, s.start(), b, ErrUnknownKey)
	s.cfg.URLs = []string{b.URL}
	expect(t, s.start(), b, nil)
}

func TestPlainConsole(t *testing.T) {
	plain, keyed := newPlainConsole(t), newConsole(t)
	s := newSite(t, plain, keyed)
	expect(t, s.start(), plain, ErrPlain)
	s.local = true
	client := s.start()
	expect(t, client, plain, nil)
	expect(t, client, keyed, nil)
	expect(t, client, plain, ErrPlain)
}

func TestRedirectToHTTPIsNotFollowed(t *testing.T) {
	plain := newPlainConsole(t)
	proxy := httptest.NewTLSServer(http.RedirectHandler(plain.URL, http.StatusFound))
	defer proxy.Close()
	client := NewClient(newSite(t).cfg, proxy.Client().Transport.(*http.Transport).TLSClientConfig)
	if resp, err := get(client, proxy.URL); err != nil || resp.StatusCode != http.StatusFound || plain.requests.Load() != 0 {
		t.Errorf("got %v, %v", resp, err)
	}
}

func TestCertificateIsNotPinned(t *testing.T) {
	certified := httptest.NewUnstartedServer(http.NotFoundHandler())
	certified.Config.ErrorLog, certified.TLS = log.New(io.Discard, "", 0), &tls.Config{NextProtos: []string{}}
	certified.StartTLS()
	defer certified.Close()
	if _, err := get(newSite(t).start(), "http://"+certified.Listener.Addr().String()); err == nil || !strings.Contains(err.Error(), "use https") {
		t.Errorf("got %v", err)
	}
}

func TestDiskProblems(t *testing.T) {
	a, stranger := newConsole(t), newConsole(t)
	s := newSite(t, a, stranger)
	intact := s.cfg.FS
	s.cfg.FS = faultfs.Failing(intact, errorfs.OpCreate, PinsFile, syscall.ENOSPC)
	client := s.start()
	expect(t, client, a, nil)
	expect(t, client, stranger, ErrUnknownKey)

	s.cfg.FS = faultfs.Failing(intact, errorfs.OpOpen, PinsFile, syscall.EIO)
	expect(t, s.start(), stranger, syscall.EIO)

	s.cfg.FS = intact
	damaged := strings.Replace(encodePins(s.cfg.URLs, []nodekey.Public{a.key}), a.key.String(), stranger.key.String(), 1)
	if err := disk.ReplaceFile(intact, "/", PinsFile, []byte(damaged), vfs.WriteCategoryUnspecified); err != nil {
		t.Fatal(err)
	}
	expect(t, s.start(), a, nil)
	expect(t, s.start(), stranger, ErrUnknownKey)
}

func FuzzDecodePins(f *testing.F) {
	f.Add(encodePins([]string{"http://a:8161", "http://b:8161"}, []nodekey.Public{{1}, {2}}))
	f.Fuzz(func(t *testing.T, text string) {
		urls, keys, err := decodePins(text)
		if err == nil && (encodePins(urls, keys) != text || slices.Contains(keys, nodekey.Public{})) {
			t.Errorf("%q is decoded as %q and %v", text, urls, keys)
		}
	})
}
