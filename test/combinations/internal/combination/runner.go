package combination

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
)

// A Runner runs scenarios and is safe for concurrent use. Each scenario gets new brokers, because
// it has its own configuration and may restart them. All scenarios share the JVMs.
type Runner struct {
	Binary   string // the Quorate program
	ActiveMQ bool   // run against real ActiveMQ brokers instead, without the operator's commands

	// ThroughSlave makes each Quorate broker a cluster with clients="all". Clients and bridges connect
	// only to its slaves.
	ThroughSlave bool

	dir     string
	ports   portPool
	clients *jvm
	brokers struct {
		once sync.Once
		jvm  *jvm
		err  error
	}
}

// javaClient is the version of ActiveMQ's client.
const javaClient = "5.19.13"

// Start prepares the runner. The error is ErrNoJava if ActiveMQ's client is not available.
func (r *Runner) Start(ctx context.Context) (err error) {
	// Memory is faster than a disk, and no scenario cuts the power.
	if r.dir, err = os.MkdirTemp("/dev/shm", "quorate-combinations-"); err != nil {
		if r.dir, err = os.MkdirTemp("", "quorate-combinations-"); err != nil {
			return err
		}
	}
	if r.clients, err = startJVM(r.dir, "Clients", "jms.sh", javaClient); err != nil {
		return errors.Join(err, os.RemoveAll(r.dir))
	}
	// The first connection loads the client's classes. On a busy machine that takes longer than a scenario allows for a call.
	warmUp := Scenario{Settings{"producer": "openwire", "consumer": "openwire", "ack": "xa", "url": "failover"}, []Step{{Verb: "send"}}}
	if result := r.Run(ctx, warmUp, longTimeout); len(result.Findings) > 0 {
		return errors.Join(fmt.Errorf("the simplest scenario fails: %v", result.Findings), r.Close())
	}
	return nil
}

func (r *Runner) activeMQs() (*jvm, error) {
	b := &r.brokers
	b.once.Do(func() { b.jvm, b.err = startJVM(r.dir, "Brokers", "beside.sh") })
	return b.jvm, b.err
}

// Close ends the JVMs and removes all data. No scenario may be running.
func (r *Runner) Close() error {
	err := r.clients.stop()
	if r.brokers.jvm != nil {
		err = errors.Join(err, r.brokers.jvm.stop())
	}
	return errors.Join(err, os.RemoveAll(r.dir))
}

// A Result is the outcome of one run of a scenario.
type Result struct {
	Findings  []Finding
	Confirmed int      // messages that a broker confirmed
	Trace     []string // the clients' actions, followed by the brokers' warnings
}

// Run performs a scenario. The final drain reports a missing message after it has waited for
// patience without any delivery. A run without findings does not wait that long.
func (r *Runner) Run(ctx context.Context, s Scenario, patience time.Duration) Result {
	x := newRun(ctx, r, s, patience)
	defer x.stop()
	err := x.start()
	if err == nil {
		err = x.perform()
	}
	if err == nil {
		err = x.drain()
	}
	return x.result(err)
}
