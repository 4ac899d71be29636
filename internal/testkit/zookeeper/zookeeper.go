// Package zookeeper runs a real ZooKeeper ensemble of Debian's package for
// tests: three servers on free ports of loopback or on hosts of their own, each of
// which can be killed, paused, resumed and started again. Nothing stands in for
// it. Any goroutine may do harm to servers; what goes wrong then fails the test.
package zookeeper

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/proc"
)

const (
	jar  = "/usr/share/java/zookeeper.jar"
	main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"

	// The last two are for TLS, and Debian's jar does not name them.
	classes = jar + ":/usr/share/java/slf4j-simple.jar:/usr/share/java/netty-codec.jar:/usr/share/java/netty-resolver.jar"
)

// Options of an ensemble. The zero value is three servers on 127.0.0.1 with the
// article's numbers.
type Options struct {
	Servers  int         // 3
	Hosts    []proc.Host // one a server; default: loopback
	TickTime time.Duration
	Config   string // text of zoo.cfg with %s for dataDir, on the ports of the article; needs Hosts

	Root *ca.Pair // servers have a second port, for clients over TLS with a certificate of this authority; nil: none
}

// An Ensemble is the servers, running or not.
type Ensemble struct {
	t       testing.TB
	o       Options
	dir     string
	servers []*server
}

// Needed skips a test where the package is not installed.
func Needed(t testing.TB) {
	t.Helper()
	if _, err := os.Stat(jar); err != nil {
		t.Skipf("Debian's zookeeper is not installed (make deps does it): %v", err)
	}
}

// New starts an ensemble and waits until it serves. It ends with the test, which
// needs the package.
func New(t testing.TB, o Options) *Ensemble {
	t.Helper()
	Needed(t)
	e := &Ensemble{t: t, o: o, dir: t.TempDir()}
	if e.o.Hosts != nil {
		e.o.Servers = len(e.o.Hosts)
	}
	if e.o.Servers == 0 {
		e.o.Servers = 3
	}
	if e.o.TickTime == 0 {
		e.o.TickTime = 2 * time.Second
	}
	ports, err := proc.Ports(4 * e.o.Servers)
	if err != nil {
		t.Fatal(err)
	}
	for i := range e.o.Servers {
		p, host := ports[4*i:], proc.Host{IP: "127.0.0.1"}
		if e.o.Hosts != nil {
			host = e.o.Hosts[i]
		}
		if o.Config != "" {
			p = []int{2181, 2888, 3888, 2281}
		}
		e.servers = append(e.servers, &server{
			id: i + 1, host: host, dir: filepath.Join(e.dir, fmt.Sprintf("zk%d", i+1)), client: p[0], peer: p[1], election: p[2], secure: p[3],
		})
	}
	t.Cleanup(e.end)
	for _, s := range e.servers {
		if err := e.configure(s); err != nil {
			t.Fatal(err)
		}
		e.Start(s.id - 1)
	}
	e.Await()
	return e
}

// Start starts an ensemble of three with the article's numbers.
func Start(t testing.TB) *Ensemble {
	t.Helper()
	return New(t, Options{})
}

// configure writes zoo.cfg and myid, as the article does.
func (e *Ensemble) configure(s *server) error {
	data := filepath.Join(s.dir, "data")
	if err := os.MkdirAll(data, 0o755); err != nil {
		return err
	}
	var cfg strings.Builder
	fmt.Fprintf(&cfg, "tickTime=%d\ninitLimit=10\nsyncLimit=5\ndataDir=%s\n", e.o.TickTime.Milliseconds(), data)
	fmt.Fprintf(&cfg, "clientPort=%d\nclientPortAddress=%s\nadmin.enableServer=false\n4lw.commands.whitelist=srvr,cons\n", s.client, s.host.IP)
	if e.o.Config != "" {
		cfg.Reset()
		fmt.Fprintf(&cfg, e.o.Config, data)
	}
	for _, other := range e.servers {
		ip := other.host.IP
		if e.o.Config != "" && other == s {
			ip = "0.0.0.0" // as the article wants it
		}
		fmt.Fprintf(&cfg, "server.%d=%s:%d:%d\n", other.id, ip, other.peer, other.election)
	}
	if e.o.Root != nil {
		cfg.WriteString(e.secure(s))
	}
	if err := os.WriteFile(filepath.Join(s.dir, "zoo.cfg"), []byte(cfg.String()), 0o644); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(data, "myid"), fmt.Appendln(nil, s.id), 0o644)
}

// Connect gives the connect string of all servers, as zkAddress has it.
func (e *Ensemble) Connect() string { return strings.Join(e.Addrs(), ",") }

// secure gives the lines of zoo.cfg for the port with TLS, and writes the stores that they name.
func (e *Ensemble) secure(s *server) string {
	const password = "changeit"
	keys := ca.File(e.t, s.dir, "keys.p12", e.o.Root.Issue(e.t, fmt.Sprintf("zk%d", s.id)).Store(e.t, password))
	trust := ca.File(e.t, s.dir, "trust.p12", e.o.Root.TrustStore(e.t, password))
	return fmt.Sprintf("secureClientPort=%d\nsecureClientPortAddress=%s\nserverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n"+
		"ssl.keyStore.location=%s\nssl.keyStore.password=%s\nssl.trustStore.location=%s\nssl.trustStore.password=%s\n",
		s.secure, s.host.IP, keys, password, trust, password)
}

// SecureAddrs gives the host:port of all servers for clients over TLS.
func (e *Ensemble) SecureAddrs() []string {
	var addrs []string
	for _, s := range e.servers {
		addrs = append(addrs, fmt.Sprintf("%s:%d", s.host.IP, s.secure))
	}
	return addrs
}

// Addrs gives the host:port of all servers.
func (e *Ensemble) Addrs() []string {
	var addrs []string
	for _, s := range e.servers {
		addrs = append(addrs, e.addr(s))
	}
	return addrs
}

func (e *Ensemble) addr(s *server) string { return fmt.Sprintf("%s:%d", s.host.IP, s.client) }

// Len is the number of servers.
func (e *Ensemble) Len() int { return len(e.servers) }

// Start starts server i unless it runs. It does not wait.
func (e *Ensemble) Start(i int) {
	e.t.Helper()
	s := e.servers[i]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runsLocked() {
		return
	}
	if err := s.startLocked(); err != nil {
		e.t.Errorf("start ZooKeeper %d: %v", s.id, err)
	}
}

// StartAll starts every server that does not run, and waits until all serve.
func (e *Ensemble) StartAll() {
	e.t.Helper()
	for i := range e.servers {
		e.Start(i)
	}
	e.Await()
}

// Stop ends server i in order and waits for its end.
func (e *Ensemble) Stop(i int) { e.t.Helper(); e.terminate(i, syscall.SIGTERM) }

// StopAll ends every server that runs.
func (e *Ensemble) StopAll() {
	e.t.Helper()
	for i := range e.servers {
		e.Stop(i)
	}
}

// Kill ends server i as a power cut does.
func (e *Ensemble) Kill(i int) { e.t.Helper(); e.terminate(i, syscall.SIGKILL) }

// Pause stops server i's clock; its connections stay open and dumb.
func (e *Ensemble) Pause(i int) { e.t.Helper(); e.signal(e.servers[i], syscall.SIGSTOP) }

// Resume undoes Pause.
func (e *Ensemble) Resume(i int) { e.t.Helper(); e.signal(e.servers[i], syscall.SIGCONT) }

// PauseAll pauses every server.
func (e *Ensemble) PauseAll() {
	e.t.Helper()
	for i := range e.servers {
		e.Pause(i)
	}
}

// ResumeAll resumes every server.
func (e *Ensemble) ResumeAll() {
	e.t.Helper()
	for i := range e.servers {
		e.Resume(i)
	}
}

func (e *Ensemble) end() {
	for _, s := range e.servers {
		s.mu.Lock()
		cmd, exited := s.cmd, s.exited
		s.mu.Unlock()
		if cmd == nil {
			continue
		}
		_ = cmd.Process.Kill()
		<-exited
		if e.t.Failed() {
			e.t.Logf("ZooKeeper %d ended with:\n%s", s.id, tail(filepath.Join(s.dir, "log"), 2048))
		}
	}
}

// Await waits until every running server serves, and fails the test after
// two minutes.
func (e *Ensemble) Await() {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for _, s := range e.servers {
		for e.running(s) && !e.serves(s) {
			select {
			case <-tick.C:
			case <-ctx.Done():
				e.t.Fatalf("ZooKeeper %d does not serve:\n%s", s.id, tail(filepath.Join(s.dir, "log"), 4096))
			}
		}
	}
}
