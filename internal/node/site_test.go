package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/standby"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/faultfs"
	"github.com/quorate/quorate/internal/testkit/lone"
)

// Like any other node, a standby node waits on a full disk and restarts when space is available.
func TestFollowOnFullDisk(t *testing.T) {
	t.Parallel()
	first := httptest.NewServer(http.NotFoundHandler())
	defer first.Close()
	cfg, report, err := config.Load(config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0", "follow": first.URL}})
	if err != nil {
		t.Fatal(err)
	}
	n, err := New(World{FS: faultfs.Failing(vfs.Default, errorfs.OpMkdirAll, "arriving", syscall.ENOSPC)}, cfg, report, slog.New(slog.DiscardHandler), "test")
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Run(t.Context()); !errors.Is(err, ErrAgain) {
		t.Errorf("Run returned %v, want ErrAgain", err)
	}
	if _, err := n.model.Everything(); err == nil {
		t.Error("a node without a store listed its destinations")
	}
}

// An unresponsive node of the primary site does not hide a master that other nodes report.
func TestPrimaryCheckWithSilentNode(t *testing.T) {
	t.Parallel()
	over := make(chan struct{})
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-over:
		case <-r.Context().Done():
		}
	}))
	defer silent.Close()
	defer close(over)
	slave := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"master":"node3"}`)) }))
	defer slave.Close()
	f := &standbySite{}
	for _, s := range []*httptest.Server{silent, slave} {
		f.leaders = append(f.leaders, standby.Leader{Source: &backup.Remote{Client: s.Client(), URL: s.URL}})
	}
	if err := f.checkPrimaryStopped(t.Context()); err == nil || !strings.Contains(err.Error(), "node3 still serves") {
		t.Errorf("got %v, want an error that names node3", err)
	}
	// The silent node accepts connections, so it may be a slow master.
	impatient := &http.Client{Transport: &http.Transport{ResponseHeaderTimeout: time.Millisecond}}
	f.leaders = []standby.Leader{{Source: &backup.Remote{Client: impatient, URL: silent.URL}}}
	if err := f.checkPrimaryStopped(t.Context()); err == nil || !strings.Contains(err.Error(), "it is unknown") {
		t.Errorf("got %v, want a refusal", err)
	}
}

// A primary site that responds with an error may still have a master, so the standby site refuses
// the promotion. Otherwise a changed password could lead to two masters. An unreachable primary
// site does not prevent the promotion.
func TestPrimaryCheckWithUnknownState(t *testing.T) {
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	defer refusing.Close()
	strange := httptest.NewTLSServer(http.NotFoundHandler())
	strange.Config.ErrorLog = log.New(io.Discard, "", 0)
	defer strange.Close()
	stopped, err := net.Dial("tcp", refusing.Listener.Addr().String()) // no process can listen on the port of an open connection
	if err != nil {
		t.Fatal(err)
	}
	defer stopped.Close()
	resetting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_ = c.(*net.TCPConn).SetLinger(0)
			_ = c.Close()
		}
	}))
	defer resetting.Close()
	for _, c := range []struct{ url, want string }{{refusing.URL, "401"}, {resetting.URL, "it is unknown"}, {strange.URL, "certificate"}, {"http://" + stopped.LocalAddr().String(), ""}} {
		f := &standbySite{leaders: []standby.Leader{{Name: "first", Source: &backup.Remote{Client: &http.Client{}, URL: c.url}}}}
		if err := f.checkPrimaryStopped(t.Context()); (err != nil) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

// The certificate of the primary site's console must come from a trusted CA and match the console's
// address.
func TestFollowOverTLS(t *testing.T) {
	root, dir := ca.New(t, "root"), t.TempDir()
	ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	elsewhere := func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = []string{"elsewhere"}, nil }
	for _, c := range []struct {
		pair *ca.Pair
		want string
	}{
		{root.Issue(t, "node1"), "404"}, // the handshake succeeded
		{root.Issue(t, "node1", elsewhere), "is valid for elsewhere"},
		{ca.New(t, "other").Issue(t, "node1"), "unknown authority"},
	} {
		first := httptest.NewUnstartedServer(http.NotFoundHandler())
		first.Config.ErrorLog = log.New(io.Discard, "", 0)
		first.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{c.pair.Cert.Raw}, PrivateKey: c.pair.Key}}}
		first.StartTLS()
		defer first.Close()
		file := fmt.Appendf(nil, `<broker dataDirectory="%s"><sslContext><sslContext trustStore="trust.pem"/></sslContext>
			<persistenceAdapter><replicatedLevelDB replicas="1" follow="%s"/></persistenceAdapter></broker>`, dir, first.URL)
		cfg, _, err := config.Load(config.Sources{File: ca.File(t, dir, "activemq.xml", file)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Leaders(vfs.Default, cfg, slog.New(slog.DiscardHandler))[0].Begin(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}

func TestStandbyReloadsLoginsAndRevocations(t *testing.T) {
	t.Parallel()
	root, dir := ca.New(t, "root"), t.TempDir()
	pair := root.Issue(t, "node1")
	first := httptest.NewUnstartedServer(http.NotFoundHandler())
	first.Config.ErrorLog = log.New(io.Discard, "", 0)
	first.Config.SetKeepAlivesEnabled(false)
	first.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{pair.Cert.Raw}, PrivateKey: pair.Key}}}
	first.StartTLS()
	defer first.Close()
	write := func(user string, revoked ...*ca.Pair) string {
		ca.File(t, dir, "crl.pem", root.Revoke(t, time.Now().Add(time.Hour), revoked...))
		return ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, `<broker dataDirectory="%s"><sslContext><sslContext trustStore="trust.pem" crlPath="crl.pem"/></sslContext>
			<plugins><simpleAuthenticationPlugin><users><authenticationUser username="%s" password="pw" groups="admins"/></users></simpleAuthenticationPlugin></plugins>
			<persistenceAdapter><replicatedLevelDB replicas="1" follow="%s"/></persistenceAdapter></broker>`, dir, user, first.URL))
	}
	ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	n := runNode(t, World{}, config.Sources{File: write("removed"), Environ: []string{"QUORATE_CONSOLE=off"}})
	n.await("it has asked the primary site", func(st console.Status) bool { return strings.Contains(st.Reason, "404") })
	if _, err := n.model.Everything(); err == nil {
		t.Error("a standby listed its destinations")
	}
	if err := console.NewClient(n.cfg.AdminSocket).Ask(t.Context(), http.MethodPost, "/members", memberRequest{Do: "init"}, nil); fmt.Sprint(err) != errStandby.Error() {
		t.Errorf("cluster init: got %v, want errStandby", err)
	}
	write("other", pair)
	n.await("it refuses the primary site", func(st console.Status) bool { return strings.Contains(st.Reason, "was revoked") })
	eventually(t, "the logins are reloaded", func() bool { return strings.Contains(n.logged(), "Reloaded logins and permissions") })
}

func TestStandbyCipherSuites(t *testing.T) {
	t.Parallel()
	expectOnlySuite(t, "jdk.tls.client.cipherSuites", `replicas="1" follow="https://%s"`)
}

// A primary site that has a quorum serves again after its election.
func TestPrimaryCheckDuringElection(t *testing.T) {
	for _, quorum := range []bool{true, false} {
		primary := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(console.Status{Role: console.Electing, Quorum: 2, Members: []console.Member{{Up: true}, {Up: quorum}, {}}})
		}))
		defer primary.Close()
		f := &standbySite{leaders: []standby.Leader{{Source: &backup.Remote{Client: primary.Client(), URL: primary.URL}}}}
		if err := f.checkPrimaryStopped(t.Context()); (err != nil) != quorum {
			t.Errorf("quorum=%v: %v", quorum, err)
		}
	}
}

// A store replaces a damaged table by itself, and leaves holes for the bodies. Every file is then intact.
func TestPromotionWithMissingBodies(t *testing.T) {
	t.Parallel()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	fs := vfs.NewMem()
	h := lone.Start(t, fs)
	h.Send(1)
	h.Digest() // writes the message to a table
	h.Stop()
	const state = lone.Dir + "/" + disk.StateDir
	names, err := fs.List(state + "/index-000001")
	must(err, fs.Remove(lone.Dir+"/IDENTITY"), fs.Remove(lone.Dir+"/WATERMARK"))
	bodies := slices.Max(slices.DeleteFunc(names, func(name string) bool { return filepath.Ext(name) != ".sst" }))
	table, err := fs.OpenReadWrite(state+"/index-000001/"+bodies, vfs.WriteCategoryUnspecified)
	must(err)
	_, err = table.WriteAt([]byte("damage"), 10)
	must(err, table.Close())
	down := func(context.Context, []byte) ([]byte, error) { return nil, store.ErrClosed }
	s, err := store.Open(state, store.Options{FS: fs, Peers: func() []store.Peer { return []store.Peer{down} }})
	must(err)
	q, _ := s.Lookup(store.KindQueue, "q")
	page, err := s.Load(q.ID, store.Pos{}, 1, 1<<20)
	must(err)
	_, _ = s.Body(q.ID, &page[0])                   // waits for the replacement
	eventually(t, "one hole remains", func() bool { // a concurrent read may report the replaced file again
		d := s.Damage()
		return d.Files == 0 && d.Missing == 1
	})
	must(s.Close())

	n := &Node{env: World{FS: fs, Now: time.Now}, cfg: &config.Config{}, log: slog.New(slog.DiscardHandler)}
	f := &standbySite{Node: n, promoted: make(chan struct{})}
	f.follower, err = standby.Open(standby.Config{FS: fs, Dir: lone.Dir, Store: store.Options{FS: fs}, Log: wal.Options{FS: fs}, Now: time.Now, Logger: n.log})
	must(err)
	if err := f.Promote(t.Context(), false); err == nil || !strings.Contains(err.Error(), "1 damaged message bodies") {
		t.Errorf("got %v, want a refusal that names the bodies", err)
	}
	must(f.Promote(t.Context(), true), f.follower.Close())
}

func TestStandbyRefusesDrain(t *testing.T) {
	if err := (&standbySite{Node: &Node{}}).Drain(t.Context(), "", false); !errors.Is(err, errStandby) {
		t.Errorf("got %v, want errStandby", err)
	}
}

func TestStandbyReportsMissingSeparator(t *testing.T) {
	t.Parallel()
	first := httptest.NewServer(http.NotFoundHandler())
	defer first.Close()
	n := runNode(t, World{}, config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0", "console": "off", "follow": first.URL}})
	n.await("it runs without a note", func(st console.Status) bool { return st.Site != nil && len(st.Notes) == 0 })
	index := store.Place(vfs.Default, vfs.Default.PathJoin(n.cfg.Store.Dir, disk.StateDir))
	if err := vfs.Default.MkdirAll(index, 0o750); err != nil {
		t.Fatal(err)
	}
	ca.File(t, index, disk.SeparatorsFile, []byte("/"))
	n.await("it reports the separator", func(st console.Status) bool { return strings.Contains(fmt.Sprint(st.Notes), `separator "/"`) })
}

// An operator who has lost the primary site needs to know which standby is intact.
func TestStandbyReportsDamageWithoutPrimary(t *testing.T) {
	t.Parallel()
	first := httptest.NewServer(http.NotFoundHandler())
	defer first.Close()
	dir := t.TempDir()
	n := newNode(t, World{}, config.Sources{Flags: map[string]string{"data": dir, "stomp": "127.0.0.1:0", "console": "off", "follow": first.URL}})
	n.adjust = func(cfg *config.Config) {
		cfg.Store.Dir = dir
		ca.File(t, dir, "PRIMARY", []byte("01")) // without a store
	}
	n.start()
	st := n.await("a request has failed", func(st console.Status) bool { return st.Site != nil && st.Site.Problem != "" })
	if !strings.Contains(st.Reason, "the state is missing") || !strings.Contains(st.Reason, st.Site.Problem) {
		t.Errorf("the reason lacks the damage or the primary site: %s", st.Reason)
	}
}

// Like a member, a standby node removes the clone of an interrupted command.
func TestStandbyRemovesLeftoverClone(t *testing.T) {
	t.Parallel()
	first := httptest.NewServer(http.NotFoundHandler())
	defer first.Close()
	data := t.TempDir()
	clone := filepath.Join(data, "store", "compare-QVC5XNVTNE")
	cfg, report, err := config.Load(config.Sources{Flags: map[string]string{"data": data, "stomp": "127.0.0.1:0", "console": "off", "follow": first.URL}})
	if err = errors.Join(err, os.MkdirAll(clone, 0o750)); err != nil {
		t.Fatal(err)
	}
	n, err := New(World{}, cfg, report, slog.New(slog.DiscardHandler), "test")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = n.Run(ctx) // only the startup matters
	if _, err := os.Stat(clone); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the clone is left: %v", err)
	}
}
