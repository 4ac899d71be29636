package world

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/testkit/balances"
	"github.com/quorate/quorate/test/sim/internal/workload"
)

// A roundKind selects the faults of a round. The fewer the faults, the more the cluster guarantees.
type roundKind string

const (
	chaos       roundKind = "overlapping faults"
	failovers   roundKind = "disturbed failovers"
	crashes     roundKind = "single crashes"
	maintenance roundKind = "planned operations"
	standstills roundKind = "standstills"
	damage      roundKind = "damaged files"
)

// runRound runs new clients under faults, lets the cluster recover, and checks the result.
func (w *World) runRound(number int) {
	rng := rand.New(rand.NewPCG(w.seed, uint64(2+number))) // independent of the earlier rounds
	kind := oneOf(rng, w.kinds...)
	w.story.logf("world", "round %d of %d begins: %s", number, w.rounds, kind)
	cfg := workload.Config{
		Round: number, Rand: rng, Pause: w.pause, Crashes: kind != maintenance, SameMaster: kind == standstills, Takeovers: w.edges && w.stealing,
		Cluster:   site(w.hosts, w.master),
		Keeps:     func(ip string) bool { return (kind == maintenance || kind == crashes) && w.keepsClients(ip) },
		Confirmed: w.checker.confirm, Logf: w.story.logf, Fail: w.checker.violation,
	}
	if w.remote != nil {
		cfg.Remote = site([]*host{w.remote}, func() *process { return w.remote.process })
	}
	w.load = workload.Start(cfg)
	w.loads = append(w.loads, w.load)
	switch kind {
	case chaos:
		w.injectFaults(w.length)
	case failovers:
		w.repeat(w.failOver)
	case crashes:
		w.repeat(w.crash)
	case damage:
		w.repeat(w.damageFiles)
	case maintenance:
		w.repeat(w.maintain)
	case standstills:
		w.repeat(w.standStill)
	}
	w.recoverCluster("recovery after a fault round")
	w.checker.digestAt = uint64(len(w.checker.chain)) + 1 // while the queues have messages
	w.load.Finish(w.checkIdle, w.checkEmpty)
	w.historyLost = w.historyLost || kind == chaos || kind == damage
	w.load.CheckHistory(w.readHistory, w.historyLost)
	w.compareNodes()
	w.checkErased()
	for _, h := range w.allHosts() {
		if err := balances.Check(context.Background(), h.socket()); err != nil {
			w.checker.violation("%v", err)
		}
	}
}

// inspected returns the hosts whose edges have only the clients of the workload.
func (w *World) inspected() []*host {
	if !w.edges || w.bridge == bridgeFromRemote {
		return nil
	}
	return w.hosts
}

var errNoMaster = errors.New("there is no master")

func (w *World) readHistory(q history.Query) (history.Page, error) {
	m := w.master()
	if m == nil {
		return history.Page{}, errNoMaster
	}
	b, err := m.app.Serving()
	if err != nil {
		return history.Page{}, err
	}
	return b.History(context.Background(), q)
}

// checkErased reads the history of all rounds from each node. overlay.Simulation adds the method for that.
func (w *World) checkErased() {
	type reader interface {
		ReadHistory(history.Query) (history.Page, error)
	}
	for _, h := range w.hosts {
		for _, load := range w.loads {
			load.CheckErased(h.ip(), func(q history.Query) (history.Page, error) {
				if !h.up() {
					return history.Page{}, fmt.Errorf("%s is down", h.ip())
				}
				return any(h.process.app).(reader).ReadHistory(q)
			})
		}
	}
}

// inspect calls check for each inspected node. overlay.Simulation adds the methods that checks use.
func (w *World) inspect(check func(node any, ms *master.Broker) error) error {
	m := w.master()
	if m == nil {
		return errNoMaster
	}
	b, err := m.app.Serving()
	for _, h := range w.inspected() {
		if err == nil && h.up() {
			err = check(h.process.app, b)
		}
	}
	return err
}

// checkIdle returns an error unless the master has applied its log, and the consumers of all edges have their full
// credit and byte budget.
func (w *World) checkIdle() error {
	if m := w.master(); m != nil {
		if st := m.node.Status(); st.Applied < st.Commit {
			return fmt.Errorf("the master has applied %d of %d entries", st.Applied, st.Commit)
		}
	}
	return w.inspect(func(node any, ms *master.Broker) error {
		return node.(interface{ CheckIdle(*master.Broker) error }).CheckIdle(ms)
	})
}

// checkEmpty returns an error if an edge or the master has any state of a client.
func (w *World) checkEmpty() error {
	type checked interface{ CheckEmpty() error }
	return w.inspect(func(node any, ms *master.Broker) error {
		return errors.Join(node.(checked).CheckEmpty(), any(ms).(checked).CheckEmpty())
	})
}

func site(hosts []*host, master func() *process) *workload.Site {
	return &workload.Site{Hosts: each(hosts, (*host).ip), Ask: func(method, path string, in, out any) error {
		if m := master(); m != nil {
			return m.h.ask(method, path, in, out)
		}
		return errNoMaster
	}}
}

// ask sends a request to the management API of the host's node.
func (h *host) ask(method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	return console.NewClient(h.socket()).Ask(ctx, method, "/api/v1"+path, in, out)
}

// keepsClients reports whether a single change of master must leave the client connections of a host open.
func (w *World) keepsClients(ip string) bool {
	return w.edges && slices.ContainsFunc(w.hosts, func(h *host) bool {
		return h.ip() == ip && h.up() && !h.process.draining && !h.process.installed
	})
}

// repeat applies a fault several times, each time to a healthy cluster with busy clients.
func (w *World) repeat(fault func(master *host)) {
	for range 5 {
		sleep(w.rng, 10*ms, 500*ms)
		w.hurry()
		w.recovering = false
		if m := w.master(); m != nil {
			fault(m.h)
		}
		w.recoverCluster("recovery after a single fault")
	}
}

// hurry makes the clients busy for some round trips, and returns during that time.
func (w *World) hurry() {
	d := 40*ms + 8*(w.latency[1]+w.flush)
	w.load.Hurry(d)
	sleep(w.rng, 1, d/2)
}

// maintain performs a planned operation, which must lose nothing.
func (w *World) maintain(master *host) {
	h := master
	if w.rng.IntN(3) == 0 {
		h = w.other(master)
	}
	switch n := w.rng.IntN(9); {
	case n == 0:
		h.restart()
	case n == 1 && w.edges:
		h.drain()
	case n == 7 && w.flush < 4*ms && !w.slowed:
		w.slowDown(master.process)
	case n == 8:
		w.misleadClock(oneOf(w.rng, master, w.other(master)))
	case n < 4: // one node learns late of the transfer
		w.net.Delay(master.name, w.other(master).name, 0, 100*ms)
		master.transfer()
	default:
		master.transfer()
	}
}

// slowDown makes the master's disk slow until the master has handed over by itself. The master may stay
// only for a backlog that a transfer would discard, because some subscribers never catch up, or if it
// has written too rarely to judge its disk.
func (w *World) slowDown(master *process) {
	w.slowed, master.disk.slow = true, 100*ms+6*w.latency[1]
	w.story.logf(master.h.name, "needs %v for a flush", master.disk.slow)
	const enough = 14        // a verdict needs up to six steps, each with writes in two different seconds
	busy := map[int64]bool{} // the seconds in which the log grew
	last := master.node.Status().LastIndex
	for end := time.Now().Add(time.Minute); w.master() == master; time.Sleep(100 * ms) {
		if index := master.node.Status().LastIndex; index > last {
			last, busy[time.Now().Unix()] = index, true
		}
		if time.Now().After(end) {
			if notes := strings.Join(master.app.Status().Notes, "; "); len(busy) >= enough && !strings.Contains(notes, "a transfer would discard") {
				w.checker.violation("%s is still master with a slow disk: %s", master.h.name, notes)
			}
			return
		}
	}
}

// crash kills the master, possibly after its last messages were lost.
func (w *World) crash(master *host) {
	switch o := w.other(master); w.rng.IntN(4) {
	case 0:
		master.stop()
	case 1:
		w.hold(master, o)
	case 2:
		w.hold(o, master)
	}
	sleep(w.rng, 1, min(20*ms+8*(w.latency[1]+w.flush), 300*ms))
	master.kill(w.rng.IntN(101))
	sleep(w.rng, 1, time.Second)
}

// failOver combines a crash with a transfer, the loss of an edge, or a fault of the other hosts.
func (w *World) failOver(master *host) {
	switch w.rng.IntN(8) {
	case 0:
		go master.transfer()
	case 1:
		w.resetConnections(master, w.other(master))
	case 2:
		w.interruptPromotion()
	case 3:
		w.interruptPromotion()
		master.transfer()
		sleep(w.rng, 1, time.Second)
		return
	case 4:
		for _, h := range w.hosts {
			h.stop()
		}
		sleep(w.rng, 1, 4*time.Second)
		return
	case 5:
		w.cutVoters(master)
		return
	default:
		w.blackout(master)
		return
	}
	w.crash(master)
}

// blackout cuts the power of all hosts while the slaves are flushing. The slaves return first, so they
// must have all that the master has confirmed.
func (w *World) blackout(master *host) {
	for _, h := range w.hosts {
		if h != master && h.up() {
			h.process.disk.slow = oneOf(w.rng, 10*ms, 100*ms)
		}
	}
	w.hurry()
	for _, h := range w.hosts {
		if h.kill(oneOf(w.rng, 0, 50, 80)); h != master {
			h.start()
		}
	}
	sleep(w.rng, 1, 3*time.Second)
}

// cutVoters kills the master, and cuts the power of the voters when they have elected the next one.
// A majority must remember that term without hearing of it again.
func (w *World) cutVoters(master *host) {
	var term uint64
	w.onElected = func(l *process) {
		w.onElected, term = nil, l.node.Status().Term
		for _, h := range w.hosts {
			if w.isolate(h, true); h != l.h {
				h.kill(0)
				h.start()
			}
		}
	}
	master.kill(100)
	time.Sleep(2 * time.Second)
	unaware := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return !h.up() || h.process.node.Status().Term >= term })
	if len(unaware) > w.nodes/2 {
		w.checker.violation("a voter of term %d has forgotten its vote", term)
	}
}

// interruptPromotion kills the next master while it imports a handover or resumes the edges.
func (w *World) interruptPromotion() {
	w.onElected = func(l *process) {
		w.onElected = nil
		if sleep(w.rng, 1, 6*(w.latency[1]+w.flush)); !l.killed && !w.recovering {
			l.h.kill(w.rng.IntN(101))
			l.h.start()
		}
	}
}

func (h *host) transfer() {
	h.w.story.logf(h.name, "is asked to transfer leadership")
	h.w.story.logf(h.name, "the transfer has ended: %v", h.ask("POST", "/cluster/transfer?force=true", api.Target{}, nil))
}

// restart stops the node gracefully, and starts it again.
func (h *host) restart() { h.restartAfter(func() {}) }

// restartAfter is like restart, and calls stopped before the start.
func (h *host) restartAfter(stopped func()) {
	if !h.up() {
		return
	}
	l := h.process
	h.w.story.logf(h.name, "is asked to stop")
	l.draining, l.stopping = true, true
	l.app.Stop()
	select {
	case <-l.dead:
		stopped()
		h.start()
	case <-time.After(recoveryTimeout + h.w.length):
		h.w.checker.violation("%s does not stop", h.name)
	}
}

// drain moves the clients of the host to other nodes for a while.
func (h *host) drain() {
	l := h.process
	l.draining = true
	h.w.story.logf(h.name, "is drained: %v", h.ask("POST", "/cluster/drain", api.Drain{}, nil))
	sleep(h.w.rng, 1, 3*time.Second)
	h.w.story.logf(h.name, "accepts clients again: %v", h.ask("DELETE", "/cluster/drain", nil, nil))
}
