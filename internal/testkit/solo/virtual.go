package solo

import (
	"net"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/testkit/memnet"
)

// Host is the host name of all servers and clients within Test.
const Host = "solo"

// timeLimit is the virtual time after which a test counts as stuck. Package synctest cannot detect
// the deadlock, because the broker's tickers keep running.
const timeLimit = time.Hour

// A setting describes the nodes of a test, and how its clients reach them.
type setting struct {
	throughEdge bool
	network     *memnet.Net // nil for TCP
	operations  int         // see LimitOperations
}

// settings maps each running testing.TB of Test and TestOverTCP to its setting.
var settings sync.Map

func settingOf(t testing.TB) setting {
	v, _ := settings.Load(t)
	s, _ := v.(setting)
	return s
}

func (s setting) apply(t testing.TB) {
	settings.Store(t, s)
	t.Cleanup(func() { settings.Delete(t) })
}

// LimitOperations sets store.Options.MaxTransactionOps for the nodes that t starts afterwards.
func LimitOperations(t testing.TB, n int) {
	s := settingOf(t)
	s.operations = n
	s.apply(t)
}

// Test runs test twice in virtual time. In the subtest "direct", Node.Clients returns the master's
// broker. In the subtest "edge", it returns the broker of an edge, as on a slave.
//
// Node.Serve and Dial use an in-memory network without latency, so synctest.Wait returns when the
// broker has handled all input. The test must not call t.Run or t.Parallel. While a goroutine waits
// for a mutex, the clock stops and synctest.Wait blocks.
func Test(t *testing.T, test func(*testing.T)) {
	bothWays(t, func(t *testing.T, s setting) { s.simulate(t, test) })
}

func (s setting) simulate(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		limit := time.AfterFunc(timeLimit, func() {
			debug.SetTraceback("all")
			panic(t.Name() + " is stuck")
		})
		t.Cleanup(func() { limit.Stop() })
		s.network = memnet.New(0)
		s.network.Delay(Host, Host, 0, 0)
		s.apply(t)
		test(t)
	})
}

// Run calls Test in a subtest with the given name.
func Run(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { Test(t, test) })
}

// TestOverTCP is like Test in real time, for clients that need a socket. The package must call
// liveness.Extend, or the edge may lose its master on an overloaded machine.
func TestOverTCP(t *testing.T, test func(*testing.T)) {
	bothWays(t, func(t *testing.T, s setting) {
		s.apply(t)
		test(t)
	})
}

func bothWays(t *testing.T, run func(*testing.T, setting)) {
	t.Run("direct", func(t *testing.T) { run(t, setting{}) })
	t.Run("edge", func(t *testing.T) { run(t, setting{throughEdge: true}) })
}

// A Conn is a connection whose sending side can be closed separately.
type Conn interface {
	net.Conn
	CloseWrite() error
}

// Dial connects to an address that Node.Serve has returned. The connection is closed when the test
// ends.
func Dial(t testing.TB, address string) Conn {
	t.Helper()
	var c net.Conn
	var err error
	if network := settingOf(t).network; network != nil {
		c, err = network.Host(Host).Dial(t.Context(), address)
	} else {
		c, err = net.Dial("tcp", address)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return memnet.LikeTCP(c).(Conn)
}

func listen(t testing.TB) (net.Listener, error) {
	if network := settingOf(t).network; network != nil {
		return network.Host(Host).Listen(":0")
	}
	return net.Listen("tcp", "127.0.0.1:0")
}
