package cli

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/message"
)

// fakeRunner is a runner whose graceful stop completes when the test allows it.
type fakeRunner struct {
	started chan struct{}
	stop    chan struct{}
	finish  chan struct{} // closing it lets a graceful stop complete
}

func newFakeRunner() *fakeRunner {
	return &fakeRunner{started: make(chan struct{}), stop: make(chan struct{}), finish: make(chan struct{})}
}

func (w *fakeRunner) Stop() { close(w.stop) }
func (w *fakeRunner) Run(ctx context.Context) error {
	close(w.started)
	select {
	case <-ctx.Done():
		return errors.New("cut short")
	case <-w.stop:
	}
	select {
	case <-ctx.Done():
		return errors.New("cut short")
	case <-w.finish:
		return nil
	}
}

func TestSignals(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	run := func(w *fakeRunner, limit time.Duration) chan error {
		done := make(chan error, 1)
		go func() { done <- runUntilSignal(t.Context(), w, limit, quiet, nil, "") }()
		<-w.started
		return done
	}
	kill := func() {
		if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	t.Run("the first signal stops gracefully", func(t *testing.T) {
		w := newFakeRunner()
		done := run(w, time.Minute)
		kill()
		<-w.stop
		close(w.finish)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Run("the second signal exits immediately", func(t *testing.T) {
		w := newFakeRunner()
		done := run(w, time.Minute)
		kill()
		<-w.stop
		kill()
		if err := <-done; err != exit(130) {
			t.Error(err)
		}
	})
	t.Run("a graceful stop times out", func(t *testing.T) {
		w := newFakeRunner()
		done := run(w, time.Millisecond)
		kill()
		if err := <-done; err == nil || err.Error() != "cut short" {
			t.Error(err)
		}
	})
}

// A fakeNode responds to requests on a management socket.
type fakeNode struct {
	model.Node // nil, because the routes of a fakeNode call no other method

	status console.Status
	to     chan string
}

func (s *fakeNode) Status() console.Status { return s.status }
func (s *fakeNode) Changed(console.Change) {}
func (s *fakeNode) Stop()                  {}
func (s *fakeNode) Explain(d message.Destination) console.Explanation {
	return console.Explanation{Destination: d.String(), File: "of the node"}
}
func (s *fakeNode) Transfer(_ context.Context, to string) error {
	s.to <- to
	s.status.Master = to
	return nil
}

// serve starts a fake node that reports the status st, and returns its data directory.
func serve(t *testing.T, st console.Status) (string, *fakeNode) {
	t.Helper()
	s := &fakeNode{status: st, to: make(chan string, 1)}
	srv := console.New(s, slog.New(slog.DiscardHandler))
	for _, path := range []string{"/api/v1/cluster", "/api/v1/cluster/transfer", "/api/v1/explain"} {
		srv.Mount(path, web.Local(model.New(s, time.Now)))
	}
	return listen(t, srv), s
}

// listen runs srv on the management socket of a new data directory, and returns the directory.
func listen(t *testing.T, srv *console.Server) string {
	t.Helper()
	dir := t.TempDir()
	ln, err := console.Listen(filepath.Join(dir, "quorate.sock"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- srv.Run(ctx, ln) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return dir
}

func TestCluster(t *testing.T) {
	members := []console.Member{
		{MemberName: "h1:61619", Up: true, Position: 120, Role: console.Master},
		{MemberName: "h2:61619", Up: true, Position: 100, Lag: 20, Role: console.Slave, Learning: true},
		{MemberName: "h3:61619", Position: 90, SilentFor: 61_234},
		{MemberName: "h4:61619", Up: true, Position: 120, Role: console.Slave, Unfit: "port taken"},
		{MemberName: "?", Vacant: true},
	}
	base := console.Status{Broker: "b", Election: "peers", Replicas: 5, Quorum: 3, Term: 7, Master: "h1:61619",
		Guarantee: "a confirmed message is flushed to disk by 3 of 5 nodes", Members: members}
	slave, master := base, base
	slave.Node, slave.Role = "h4:61619", console.Slave
	master.Node, master.Role, master.Ready = "h1:61619", console.Master, true
	master.Clients = []string{"tcp://h1:61616", "stomp://h1:61613"}
	slaveDir, _ := serve(t, slave)
	masterDir, masterNode := serve(t, master)

	stdout, stderr, code := quorate(t, "cluster", "status", "--data", slaveDir, "--data", masterDir)
	if code != 0 || stderr != "" {
		t.Errorf("exit code %d, %s", code, stderr)
	}
	golden(t, "testdata/cluster-status.golden", stdout)

	spare := slave
	spare.Node = "h9:61619"
	spareDir, _ := serve(t, spare)
	if _, stderr, code := quorate(t, "cluster", "transfer", "--data", spareDir); code != 1 || !strings.Contains(stderr, "run this command on the machine of h1:61619") {
		t.Errorf("exit code %d, %s", code, stderr)
	}
	stdout, stderr, code = quorate(t, "cluster", "transfer", "h4:61619", "--data", slaveDir, "--data", masterDir)
	if to := <-masterNode.to; code != 0 || to != "h4:61619" || !strings.Contains(stdout, "h1:61619 transferred leadership to h4:61619") {
		t.Errorf("exit code %d, to %q: %s%s", code, to, stdout, stderr)
	}
	stdout, _, code = quorate(t, "cluster", "status", "--json", "--data", slaveDir)
	if code != 0 || !strings.Contains(stdout, `"seat": "h3:61619"`) {
		t.Errorf("exit code %d, %s", code, stdout)
	}
	orphan := base
	orphan.Node, orphan.Role, orphan.Master, orphan.Reason = "h4:61619", console.Electing, "", "no master is known"
	orphanDir, _ := serve(t, orphan)
	if stdout, _, code := quorate(t, "cluster", "status", "--data", orphanDir); code != 1 || !strings.Contains(stdout, "master none") {
		t.Errorf("exit code %d, %s", code, stdout)
	}
}

func TestShares(t *testing.T) {
	tr := &traffic{count: 10, threads: 3}
	if a, b, c := tr.share(0), tr.share(1), tr.share(2); a != 4 || b != 3 || c != 3 {
		t.Errorf("got %d, %d, %d", a, b, c)
	}
	for in, want := range map[string]string{"queue://A": "/queue/A", "topic://A": "/topic/A", "A": "/queue/A", "/temp-queue/A": "/temp-queue/A"} {
		tr := &traffic{destination: in, threads: 1}
		if err := tr.prepare(&bytes.Buffer{}); err != nil || tr.destination != want {
			t.Errorf("%s is %s, %v", in, tr.destination, err)
		}
	}
}

func TestNoColoursInAFile(t *testing.T) {
	if p := paintFor(&bytes.Buffer{}); p.colour(red, "x") != "x" {
		t.Error("the output has colours although it is not a terminal")
	}
}

// Without a configuration file, explain queries the running node, if there is one. A file or a
// configuration flag on the command line is evaluated locally instead.
func TestExplainQueriesRunningNode(t *testing.T) {
	dir, _ := serve(t, console.Status{})
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"--data", dir}, "read from    of the node"},
		{[]string{"--data", dir, "-c", "../node/testdata/messaging.xml"}, "read from    ../node/testdata/messaging.xml"},
		{[]string{"--data", dir, "--temp-usage", "1 gb"}, "read from    no file"},
		{[]string{"--data", t.TempDir()}, "read from    no file"},
	} {
		stdout, stderr, code := quorate(t, append([]string{"explain", "queue", "q"}, c.args...)...)
		if code != 0 || !strings.Contains(stdout, c.want) {
			t.Errorf("%v: exit code %d, %s%s", c.args, code, stdout, stderr)
		}
	}
}

// The installation's own file does not matter if the node of the data directory answers.
func TestExplainIgnoresTheFileOfAnotherNode(t *testing.T) {
	dir, _ := serve(t, console.Status{})
	conf := t.TempDir()
	const refused = `<broker xmlns="http://activemq.apache.org/schema/core"><persistenceAdapter><jdbcPersistenceAdapter/></persistenceAdapter></broker>`
	if err := os.WriteFile(filepath.Join(conf, "activemq.xml"), []byte(refused), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("ACTIVEMQ_CONF", conf)
	if stdout, stderr, code := quorate(t, "explain", "queue", "q", "--data", dir); code != 0 || !strings.Contains(stdout, "of the node") {
		t.Errorf("exit code %d, %s%s", code, stdout, stderr)
	}
	if stdout, _, code := quorate(t, "explain", "queue", "q", "--data", t.TempDir()); code == 0 {
		t.Errorf("without a running node, the refused file is accepted: %s", stdout)
	}
}

// A node that is not a member forwards nothing, so the error names the master.
func TestQueueCommandsNeedTheMaster(t *testing.T) {
	dir, _ := serve(t, console.Status{Role: console.Slave, Master: "node2:61619"})
	_, errs, code := quorate(t, "queue", "purge", "q", "--data", dir)
	if code == 0 || !strings.Contains(errs, "node2:61619") {
		t.Errorf("code %d: %s", code, errs)
	}
}
