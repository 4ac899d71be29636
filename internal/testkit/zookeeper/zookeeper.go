// Package zookeeper runs a real ZooKeeper ensemble from Debian's package for tests. By default the
// ensemble has three servers on free loopback ports. The servers can also run on separate hosts.
// Each server can be killed, paused, resumed and restarted from any goroutine. An error in these
// operations fails the test.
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

	// TLS needs the two Netty jars, and the manifest of Debian's jar does not list them.
	classes = jar + ":/usr/share/java/slf4j-simple.jar:/usr/share/java/netty-codec.jar:/usr/share/java/netty-resolver.jar"
)

// Options configures an ensemble. The zero value means three servers on 127.0.0.1 with
// tickTime=2000, initLimit=10 and syncLimit=5.
type Options struct {
	Servers  int         // number of servers; defaults to 3
	Hosts    []proc.Host // one per server; defaults to loopback
	TickTime time.Duration
	Config   string // text of zoo.cfg with %s for dataDir; uses the ports 2181, 2888 and 3888, and requires Hosts

	Root *ca.Pair // if set, each server also has a TLS port that requires a client certificate from this CA
}

// An Ensemble is a set of ZooKeeper servers, each of which may be running or stopped.
type Ensemble struct {
	t       testing.TB
	o       Options
	dir     string
	servers []*server
}

// Needed skips the test if Debian's zookeeper package is not installed.
func Needed(t testing.TB) {
	t.Helper()
	if _, err := os.Stat(jar); err != nil {
		t.Skipf("Debian's zookeeper package is not installed (run make deps): %v", err)
	}
}

// New starts an ensemble and waits until it serves clients. The ensemble stops when the test ends.
// New skips the test if ZooKeeper is not installed.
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

// Start starts an ensemble of three servers with the default options.
func Start(t testing.TB) *Ensemble {
	t.Helper()
	return New(t, Options{})
}

// configure writes a server's zoo.cfg and myid files.
func (e *Ensemble) configure(s *server) error {
	data := filepath.Join(s.dir, "data")
	if err := os.MkdirAll(data, 0o755); err != nil {
		return err
	}
	var cfg strings.Builder
	fmt.Fprintf(&cfg, "tickTime=%d\ninitLimit=10\nsyncLimit=5\ndataDir=%s\n", e.o.TickTime.Milliseconds(), data)
	fmt.Fprintf(&cfg, "clientPort=%d\nclientPortAddress=%s\nadmin.enableServer=false\n4lw.commands.whitelist=srvr,cons\n", s.client, s.host.IP)
	// No server loses power, and a slow flush would expire sessions.
	cfg.WriteString("forceSync=no\nmaxSessionTimeout=600000\n")
	if e.o.Config != "" {
		cfg.Reset()
		fmt.Fprintf(&cfg, e.o.Config, data)
	}
	for _, other := range e.servers {
		ip := other.host.IP
		if e.o.Config != "" && other == s {
			ip = "0.0.0.0" // as in common installations, a server lists itself with the wildcard address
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

// Connect returns the connect string of all servers, in the format of the zkAddress attribute.
func (e *Ensemble) Connect() string { return strings.Join(e.Addrs(), ",") }

// secure writes a server's key store and trust store, and returns the zoo.cfg lines for its TLS
// port.
func (e *Ensemble) secure(s *server) string {
	const password = "changeit"
	keys := ca.File(e.t, s.dir, "keys.p12", e.o.Root.Issue(e.t, fmt.Sprintf("zk%d", s.id)).Store(e.t, password))
	trust := ca.File(e.t, s.dir, "trust.p12", e.o.Root.TrustStore(e.t, password))
	return fmt.Sprintf("secureClientPort=%d\nsecureClientPortAddress=%s\nserverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n"+
		"ssl.keyStore.location=%s\nssl.keyStore.password=%s\nssl.trustStore.location=%s\nssl.trustStore.password=%s\n",
		s.secure, s.host.IP, keys, password, trust, password)
}

// SecureAddrs returns the host:port of each server's TLS client port.
func (e *Ensemble) SecureAddrs() []string {
	var addrs []string
	for _, s := range e.servers {
		addrs = append(addrs, fmt.Sprintf("%s:%d", s.host.IP, s.secure))
	}
	return addrs
}

// Addrs returns the host:port of each server's client port.
func (e *Ensemble) Addrs() []string {
	var addrs []string
	for _, s := range e.servers {
		addrs = append(addrs, e.addr(s))
	}
	return addrs
}

func (e *Ensemble) addr(s *server) string { return fmt.Sprintf("%s:%d", s.host.IP, s.client) }

// Len returns the number of servers.
func (e *Ensemble) Len() int { return len(e.servers) }

// Start starts server i if it is not running. It does not wait for the server to be ready.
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

// StartAll starts every server that is not running and waits until all servers serve clients.
func (e *Ensemble) StartAll() {
	e.t.Helper()
	for i := range e.servers {
		e.Start(i)
	}
	e.Await()
}

// Stop sends SIGTERM to server i and waits for it to exit.
func (e *Ensemble) Stop(i int) { e.t.Helper(); e.terminate(i, syscall.SIGTERM) }

// StopAll stops every running server.
func (e *Ensemble) StopAll() {
	e.t.Helper()
	for i := range e.servers {
		e.Stop(i)
	}
}

// Kill sends SIGKILL to server i and waits for it to exit.
func (e *Ensemble) Kill(i int) { e.t.Helper(); e.terminate(i, syscall.SIGKILL) }

// Wipe kills server i and deletes its data.
func (e *Ensemble) Wipe(i int) {
	e.t.Helper()
	e.Kill(i)
	if err := os.RemoveAll(filepath.Join(e.servers[i].dir, "data", "version-2")); err != nil {
		e.t.Fatal(err)
	}
}

// Pause sends SIGSTOP to server i. Its connections stay open, but it does not respond.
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
			e.t.Logf("last log output of ZooKeeper %d:\n%s", s.id, tail(filepath.Join(s.dir, "log"), 2048))
		}
	}
}

// Await waits until every running server serves clients. It fails the test after five minutes.
func (e *Ensemble) Await() {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for _, s := range e.servers {
		for e.running(s) && !e.serves(s) {
			select {
			case <-tick.C:
			case <-ctx.Done():
				e.t.Fatalf("ZooKeeper %d is not serving clients:\n%s", s.id, tail(filepath.Join(s.dir, "log"), 4096))
			}
		}
	}
}
