package zookeeper

import (
	"bytes"
	"context"
	"flag"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/cluster/election"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	testzk "github.com/quorate/quorate/internal/testkit/zookeeper"
)

// A testEnsemble is a ZooKeeper ensemble with a path that belongs to one test.
type testEnsemble struct {
	*testzk.Ensemble
	path string
}

// TestMain raises the test parallelism above the number of processors, because these tests mostly
// wait. It does not do so for fuzzing, which uses the same flag for its number of processes.
func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.fuzz").Value.String() == "" {
		if err := flag.Set("test.parallel", "20"); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}

// TestDriver runs scenarios against one shared ensemble, each under its own path.
func TestDriver(t *testing.T) {
	t.Parallel()
	// A session lasts at least two ticks, so a busy machine does not make it expire.
	e := testzk.New(t, testzk.Options{Servers: 1, TickTime: beforeExpiry})
	for name, test := range map[string]func(*testing.T, testEnsemble){
		"bootstrap race":                        bootstrapRace,
		"snapshot before the record":            snapshotBeforeRecord,
		"bootstrap with two nodes":              bootstrapWithTwoNodes,
		"gate and members":                      gateAndMembers,
		"connected but no member":               connectedButNoMember,
		"member removed":                        memberRemoved,
		"an unregistered survivor":              unregisteredSurvivor,
		"stale self":                            staleSelf,
		"an ActiveMQ broker blocks the cluster": activeMQBrokerBlocksCluster,
		"password":                              password,
		"the record is written again":           recordIsWrittenAgain,
		"a deleted record comes back":           deletedRecordComesBack,
		"an open path is closed":                openPathIsClosed,
		"an open record is closed":              openRecordIsClosed,
		"a shared path stays open":              sharedPathStaysOpen,
		"a stopped cluster shares the path":     stoppedClusterSharesPath,
		"the record of another cluster":         anotherClustersRecord,
		"nodes that ran alone":                  nodesThatRanAlone,
		"a successor cluster":                   succession,
		"an unregistered former member":         unregisteredFormerMember,
		"an abandoned record":                   abandonedRecord,
		"two nodes with one identity":           duplicateNodeID,
		"the path is deleted":                   pathIsDeleted,
		"another node has the name":             nameIsTakenOver,
		"an unreadable path":                    unreadablePath,
		"a closed parent":                       closedParent,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, testEnsemble{e, "/activemq/" + strings.ReplaceAll(name, " ", "-")})
		})
	}
}

// TestServerFaults runs scenarios that stop or pause servers, each with its own ensemble.
func TestServerFaults(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		servers int
		test    func(*testing.T, testEnsemble)
	}{
		"one server is down":      {3, oneServerDown},
		"all servers are down":    {1, ensembleDown},
		"start without ZooKeeper": {1, startWithoutZooKeeper},
		"ZooKeeper returns empty": {1, returnsEmpty},
		"expiry":                  {1, expiry},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.test(t, testEnsemble{testzk.New(t, testzk.Options{Servers: c.servers}), "/activemq/leveldb-stores"})
		})
	}
}

// fakeReplica is a Replica whose status the test controls. It records the driver's calls.
type fakeReplica struct {
	mu            sync.Mutex
	st            replica.Status
	changed       chan struct{}
	campaigns     int
	forgets       int
	addrs         []string
	address       string
	founded       [][]byte
	hold          string
	alreadyJoined int // number of Found calls that fail as if a master had already added the node
}

func newFakeReplica(id replica.ID) *fakeReplica {
	s := &fakeReplica{changed: make(chan struct{}), address: "127.0.0.1:" + election.NodeText(id)[12:]}
	s.st = replica.Status{ID: id, Empty: true, Role: replica.Learner}
	return s
}

func (s *fakeReplica) set(f func(*replica.Status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.st)
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *fakeReplica) Status() replica.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.st
	st.Peers = slices.Clone(s.st.Peers)
	return st
}

func (s *fakeReplica) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

func (s *fakeReplica) Campaign()     { s.mu.Lock(); s.campaigns++; s.mu.Unlock() }
func (s *fakeReplica) ForgetLeader() { s.mu.Lock(); s.forgets++; s.mu.Unlock() }

func (s *fakeReplica) SetAddresses(a []string) { s.mu.Lock(); s.addrs = a; s.mu.Unlock() }
func (s *fakeReplica) Address() string         { return s.address }

func (s *fakeReplica) Hold(why string) { s.mu.Lock(); s.hold = why; s.mu.Unlock() }
func (s *fakeReplica) held() string    { s.mu.Lock(); defer s.mu.Unlock(); return s.hold }
func (s *fakeReplica) Found(table []byte) error {
	t, err := membership.Decode(table)
	if err != nil {
		return err
	}
	s.mu.Lock()
	if s.alreadyJoined--; s.alreadyJoined >= 0 {
		s.mu.Unlock()
		s.set(func(*replica.Status) {})
		return replica.ErrFounded
	}
	s.founded = append(s.founded, table)
	s.mu.Unlock()
	s.set(func(st *replica.Status) {
		st.Founded, st.Empty, st.Role, st.Table = true, false, replica.Follower, t
		st.Term, st.LastTerm, st.LastIndex = 1, 1, 1
	})
	return nil
}

func (s *fakeReplica) calls() (campaigns, forgets int, addrs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.campaigns, s.forgets, s.addrs
}

// connect makes the fake replicas report each other as connected.
func connect(nodes ...*fakeReplica) {
	for _, a := range nodes {
		a.set(func(st *replica.Status) {
			st.Peers = nil
			for _, b := range nodes {
				if b != a {
					st.Peers = append(st.Peers, replica.PeerStatus{ID: b.st.ID, Up: true, Reported: true, Founded: true, LastTerm: 1, LastIndex: 1})
				}
			}
		})
	}
}

// logBuffer collects a node's log.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// testNode is a driver with its fake replica.
type testNode struct {
	*Driver
	r    *fakeReplica
	log  *logBuffer
	stop func() // stops the driver and waits for it
}

func start(t *testing.T, e testEnsemble, id replica.ID, change func(*Config)) *testNode {
	t.Helper()
	g := &testNode{r: newFakeReplica(id), log: &logBuffer{}}
	c := Config{
		Replica: g.r, Addresses: e.Addrs(), Path: e.path, SessionTimeout: 2 * time.Second,
		BrokerName: "ganinfo_mq", Weight: 1, Replicas: 3, MemberName: "member-" + election.NodeText(id)[15:],
		Logger: slog.New(slog.NewTextHandler(g.log, nil)),
	}
	if change != nil {
		change(&c)
	}
	g.Driver = New(c)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = g.Run(ctx)
	}()
	g.stop = func() { cancel(); <-done }
	t.Cleanup(func() {
		g.stop()
		if t.Failed() {
			t.Logf("log of node %x:\n%s", uint64(id), g.log)
		}
	})
	return g
}

const (
	waitTimeout  = 3 * time.Minute // generous enough for any machine
	beforeExpiry = time.Minute     // half of a session in TestDriver
)

// await polls until ok returns true. Tests use it to wait for effects in another process.
func await(t *testing.T, condition string, limit time.Duration, ok func() bool) time.Duration {
	t.Helper()
	began, tick := time.Now(), time.NewTicker(10*time.Millisecond)
	defer tick.Stop()
	for !ok() {
		if time.Since(began) > limit {
			t.Fatalf("timed out after %v waiting for: %s", limit, condition)
		}
		<-tick.C
	}
	return time.Since(began)
}

// observer returns a plain client of the ensemble.
func observer(t *testing.T, e testEnsemble) *zk.Conn {
	t.Helper()
	c, _, err := zk.Connect(e.Addrs(), 10*time.Second, zk.WithLogger(debugLogger{slog.New(slog.DiscardHandler)}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func children(t *testing.T, c *zk.Conn, path string) map[string]string {
	t.Helper()
	all := map[string]string{}
	names, _, err := c.Children(path)
	if err != nil {
		return all
	}
	for _, n := range names {
		if data, _, err := c.Get(path + "/" + n); err == nil {
			all[n] = string(data)
		}
	}
	return all
}
