// Package workload runs the applications and operators of a simulated cluster. They use only the
// client ports and the management API, and report what they see to a history, which checks it.
//
// The package uses no locks, because its goroutines yield only when they block.
package workload

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/testkit/checker"
)

const ms = time.Millisecond

// A Site is one broker: the cluster, or the broker at the other end of the bridge.
type Site struct {
	Hosts []string
	// Ask sends a request to the management API of the master.
	Ask func(method, path string, in, out any) error
}

// Config describes one round of traffic.
type Config struct {
	Round   int // makes the names of destinations and clients unique
	Rand    *rand.Rand
	Cluster *Site
	Remote  *Site         // nil without a bridge
	Pause   time.Duration // longest usual time between two steps of a client
	Crashes bool          // the round has other faults than planned operations

	// SameMaster means that the faults only make clients reconnect, so no message in the master's memory is lost.
	SameMaster bool

	// Takeovers means that a login ends the client's previous connection at once. If the master then fails
	// without logging that, its successor executes the acknowledgements that an edge still holds.
	Takeovers bool

	// Keeps reports whether a host must keep its client connections open at present.
	Keeps     func(host string) bool
	Confirmed func() // counts a confirmed request
	Logf      func(source, format string, args ...any)
	Fail      func(format string, args ...any) // does not return
}

// A Workload is the traffic of one round.
type Workload struct {
	Config
	history   *checker.History
	messages  []*message
	producing map[string]bool // the clients that end by themselves after Finish has begun
	consuming map[string]bool // the other clients
	finishing chan struct{}
	drained   chan struct{}
	hurry     chan struct{} // closed and replaced by Hurry
	busyUntil time.Time
	forwarded *checker.Target // the queue that a bridge forwards to the remote broker; may be nil
	recovered bool            // see ClusterRecovered
	began     time.Time
	consumed  map[string]consumption // by destination
	erasures  map[string]erasure     // by destination
}

// ClusterRecovered lets the bridge repeat its messages of this round, because a recovered cluster cannot rule out
// that it has lost their return. Such a cluster also flags all its messages as redelivered.
func (w *Workload) ClusterRecovered() {
	w.recovered = true
	if w.forwarded != nil {
		w.forwarded.Repeats = true
	}
}

// Start starts the clients of a few random flows.
func Start(cfg Config) *Workload {
	rules := checker.Rules{
		Simulated: true, Delayed: true, LateAcks: cfg.Takeovers && cfg.Crashes,
		Fail: func(violation string) { cfg.Fail("%s", violation) },
	}
	w := &Workload{
		Config: cfg, history: checker.Under(rules), producing: map[string]bool{}, consuming: map[string]bool{},
		finishing: make(chan struct{}), drained: make(chan struct{}), hurry: make(chan struct{}),
		began: time.Now(), consumed: map[string]consumption{}, erasures: map[string]erasure{},
	}
	for _, i := range w.Rand.Perm(len(flows))[:2+w.Rand.IntN(3)] {
		flows[i].start(&flow{Workload: w, name: fmt.Sprint(flows[i].name, ".", w.Round)})
	}
	if w.SameMaster {
		(&flow{Workload: w, name: fmt.Sprint("resumed.", w.Round)}).resumed()
	}
	if w.Remote != nil {
		(&flow{Workload: w, name: fmt.Sprint("bridged.", w.Round)}).bridged()
	}
	return w
}

// Hurry makes all clients busy for the given time, so that a fault meets requests in every stage.
func (w *Workload) Hurry(d time.Duration) {
	w.busyUntil = time.Now().Add(d)
	close(w.hurry)
	w.hurry = make(chan struct{})
}

// Finish stops the producers, and checks that the consumers empty the brokers and miss nothing. It
// then disconnects all clients. The faults must have ended. The check idle must pass before the
// disconnect, and the check empty after it.
func (w *Workload) Finish(idle, empty func() error) {
	close(w.finishing)
	w.await(func() error { return stillRunning(w.producing) })
	drained := func() error {
		err := errors.Join(w.Cluster.checkDrained(), w.Remote.checkDrained())
		if missing := w.history.Missing(); err == nil && len(missing) > 0 {
			err = fmt.Errorf("%d messages are lost, such as %s", len(missing), w.history.Timeline(missing[0]))
		}
		return err
	}
	for range 2 { // while the master applies the entry of a due job, neither the scheduler nor the queue shows the message
		w.await(drained)
		w.await(idle)
	}
	close(w.drained)
	w.await(func() error { return stillRunning(w.consuming) })
	w.await(empty)
}

func stillRunning(clients map[string]bool) error {
	if len(clients) > 0 {
		return fmt.Errorf("clients still wait for the broker: %v", slices.Sorted(maps.Keys(clients)))
	}
	return nil
}

// await fails the run unless check succeeds in time.
func (w *Workload) await(check func() error) {
	for began := time.Now(); ; time.Sleep(100*ms + time.Since(began)/4) {
		err := check()
		if err == nil {
			return
		}
		if time.Since(began) > 2*time.Minute {
			w.Fail("%v", err)
		}
	}
}

// checkDrained returns an error if the site holds a message. s may be nil.
func (s *Site) checkDrained() error {
	if s == nil {
		return nil
	}
	var jobs, branches []any
	var bin api.List[any]
	var all []console.Destination
	err := errors.Join(s.Ask("GET", "/scheduled", nil, &jobs), s.Ask("GET", "/transactions", nil, &branches), s.Ask("GET", "/bin", nil, &bin), s.Ask("GET", "/destinations", nil, &all))
	if err != nil {
		return err
	}
	if len(jobs)+len(branches)+len(bin.Items) > 0 {
		return fmt.Errorf("the broker still has the jobs %v, the XA branches %v and the bin %v", jobs, branches, bin.Items)
	}
	for _, d := range all {
		if d.Pending > 0 && !strings.Contains(d.Name, "ActiveMQ.Advisory") {
			return fmt.Errorf("%d messages are stranded in %s %s, which has %d consumers", d.Pending, d.Name, d.Subscription, d.Consumers)
		}
	}
	return nil
}

// chance returns true once in n calls.
func (w *Workload) chance(n int) bool { return w.Rand.IntN(n) == 0 }

func (w *Workload) upTo(d time.Duration) time.Duration {
	return 1 + time.Duration(w.Rand.Int64N(int64(d)))
}

func oneOf[T any](w *Workload, all ...T) T { return all[w.Rand.IntN(len(all))] }

// think waits between two steps of a client.
func (w *Workload) think() {
	switch left := time.Until(w.busyUntil); {
	case closed(w.finishing):
		time.Sleep(w.upTo(ms))
	case left > 0:
		time.Sleep(w.upTo(10*ms + left/4))
	default:
		select {
		case <-time.After(w.upTo(w.Pause)):
		case <-w.hurry:
		}
	}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// spawn runs a client as a member of a set.
func spawn(set map[string]bool, name string, run func()) {
	set[name] = true
	go func() {
		defer delete(set, name)
		run()
	}()
}

// redial calls dial for the hosts of a site in turn, until it succeeds.
func (w *Workload) redial(s *Site, dial func(host string) error) {
	for i, began := w.Rand.IntN(len(s.Hosts)), time.Now(); dial(s.Hosts[i%len(s.Hosts)]) != nil; i++ {
		time.Sleep(w.upTo(min(10*ms+time.Since(began)/2, time.Second)))
	}
}
