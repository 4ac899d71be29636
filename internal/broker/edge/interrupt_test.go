package edge_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// An interrupted is one run of a scenario. At first, the queue "in" has the messages a and b.
type interrupted struct {
	*solo.Interruption
	t        *testing.T
	c        *client
	operator *master.Broker // the first master
}

var inQueue, outQueue = queue("in"), queue("out")

// A step is one request of an operation. after lists the states that its confirmation allows; see
// interrupted.state.
type step struct {
	do    func() error
	after string
}

const untouched = "in/a in/b"

// run interrupts the steps. Each step must take effect completely or not at all, and must have taken
// effect if it was confirmed. run returns the error of the first step that was not confirmed.
func (r *interrupted) run(before string, steps ...step) (err error) {
	allowed := before
	r.Interrupt(func() {
		for _, s := range steps {
			if err = s.do(); err != nil {
				allowed += " | " + s.after
				return
			}
			allowed = s.after
		}
	})
	if got := r.state(); !slices.Contains(strings.Split(allowed, " | "), got) {
		r.t.Errorf("the state is %q, want %q; the operation returned %v", got, allowed, err)
	}
	return err
}

// runResumed is like run, for steps that a client of an edge must complete without an error.
func (r *interrupted) runResumed(before string, steps ...step) {
	if err := r.run(before, steps...); err != nil && (r.ThroughEdge() || !errors.Is(err, broker.ErrUnknown) && !errors.Is(err, broker.ErrNotMaster)) {
		r.t.Errorf("the operation returned %v", err)
	}
}

// state ends the client and commits the prepared branches. It then lists the messages of all queues
// as QUEUE/BODY, and one word for each scheduled message and each message in the bin.
func (r *interrupted) state() string {
	r.c.Conn.Close()
	c, err := dial(r.t, r.Broker, broker.ConnInfo{})
	check(r.t, err)
	for _, b := range c.Branches() {
		check(r.t, finish(r.t, func(done func(error)) { c.CommitBranch(b.Xid, false, done) }))
	}
	time.Sleep(5 * solo.StepTime)
	var all []string
	for _, name := range []string{"in", "out", "copy", "ActiveMQ.DLQ"} {
		c.consume(name)
		for synctest.Wait(); len(c.got) > 0; {
			d := <-c.got
			all = append(all, strings.TrimPrefix(name, "ActiveMQ.")+"/"+strings.TrimSpace(string(d.Message.Body)))
			d.Written()
			synctest.Wait()
		}
	}
	all = append(all, slices.Repeat([]string{"job"}, int(r.Broker.Usage().Jobs))...)
	for _, entry := range r.Broker.InBin() {
		all = append(all, slices.Repeat([]string{"bin"}, int(entry.Messages))...)
	}
	return strings.Join(all, " ")
}

func (r *interrupted) receive() []*broker.Delivery {
	r.c.consume("in")
	return r.c.expect("a", "b")
}

func (r *interrupted) sends(m *message.Message, tx broker.Tx) func() error {
	return func() error { return <-r.c.post(m, tx) }
}

func requests(request func(done func(error))) func() error {
	return func() error { return <-start(request) }
}

// work consumes a and sends x in tx.
func (r *interrupted) work(tx broker.Tx) broker.Tx {
	r.c.ack(tx, r.receive()[0])
	r.c.send(tx, stored(outQueue, "x"))
	return tx
}

// padded makes a message that needs several log entries.
func padded(m *message.Message) *message.Message {
	m.Body = append(m.Body, strings.Repeat(" ", store.PartSize)...)
	return m
}

func removeAllJobs() *message.Message {
	return volatile(topic("ActiveMQ.Scheduler.Management"), "request").With("AMQ_SCHEDULER_ACTION", "REMOVEALL")
}

func delayed(id string, d time.Duration) *message.Message {
	return stored(outQueue, id).With("AMQ_SCHEDULED_DELAY", d.Milliseconds())
}

func errorOf[T any](_ T, err error) error { return err }

func complete(c master.Change, err error) error {
	if err == nil && c.Busy+c.Left > 0 {
		return errors.New("messages were skipped")
	}
	return err
}

var interruptedScenarios = map[string]func(*interrupted){
	"transaction": func(r *interrupted) {
		tx := r.work(r.c.begin())
		r.runResumed(untouched, step{r.sends(padded(stored(queue("out,copy"), "y")), tx), untouched}, step{requests(tx.Commit), "in/b out/x out/y copy/y"})
	},
	"rejection in a transaction": func(r *interrupted) {
		tx := r.c.begin()
		r.c.reject(tx, r.receive()[0])
		r.c.send(tx, stored(outQueue, "x"))
		r.runResumed(untouched, step{requests(tx.Commit), "in/b out/x DLQ/a"})
	},
	"XA commit": func(r *interrupted) {
		r.work(r.c.branch())
		r.run(untouched, step{requests(r.c.prepare), "in/b out/x"},
			step{requests(func(done func(error)) { r.c.CommitBranch(branchID, false, done) }), "in/b out/x"})
	},
	"XA rollback": func(r *interrupted) {
		r.work(r.c.branch())
		check(r.t, finish(r.t, r.c.prepare))
		r.run("in/b out/x", step{requests(func(done func(error)) { r.c.RollbackBranch(branchID, done) }), untouched})
	},
	"XA in one phase": func(r *interrupted) {
		tx := r.work(r.c.branch())
		r.run(untouched, step{r.sends(stored(queue("copy"), "y"), tx), untouched},
			step{requests(func(done func(error)) { r.c.CommitBranch(branchID, true, done) }), "in/b out/x copy/y"})
	},
	"dead letter": func(r *interrupted) {
		d := r.receive()[0]
		r.runResumed(untouched, step{requests(func(done func(error)) {
			d.Sub.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Poisoned}, nil, done)
		}), "in/b DLQ/a"})
	},
	"expiry": func(r *interrupted) {
		m := stored(outQueue, "x")
		m.Expiration = time.Now().Add(time.Millisecond).UnixMilli()
		r.c.send(nil, m)
		time.Sleep(solo.StepTime)
		r.runResumed(untouched+" DLQ/x", step{func() error { return errorOf(r.c.Subscribe(broker.Spec{Destination: outQueue})) }, untouched + " DLQ/x"})
	},
	"move": func(r *interrupted) {
		r.run(untouched, step{func() error {
			return complete(r.operator.Move(r.t.Context(), "in", master.Selection{ID: "a"}, queue("out,copy")))
		}, "in/b out/a copy/a"})
	},
	"schedule": func(r *interrupted) {
		m := delayed("x", solo.StepTime/2).With("AMQ_SCHEDULED_PERIOD", int64(50)).With("AMQ_SCHEDULED_REPEAT", int32(1))
		r.runResumed(untouched, step{r.sends(m, nil), untouched + " out/x out/x"})
	},
	"cancellation": func(r *interrupted) {
		r.c.send(nil, removeAllJobs(), delayed("x", time.Hour))
		r.runResumed(untouched+" job", step{r.sends(removeAllJobs(), nil), untouched + " bin"})
	},
	"bin": func(r *interrupted) {
		ctx := r.t.Context()
		restore := func() error {
			for _, entry := range r.operator.InBin() {
				return complete(r.operator.RestoreFromBin(ctx, entry.ID))
			}
			return broker.ErrNotMaster
		}
		r.run(untouched, step{func() error { return complete(r.operator.Remove(ctx, "in", master.Selection{ID: "b"})) }, "in/a bin"},
			step{restore, untouched}, step{func() error { return r.operator.Purge(ctx, "in") }, "bin bin"})
	},
	"will": func(r *interrupted) {
		check(r.t, r.c.SetWill(&broker.Will{Message: stored(outQueue, "will")}, false))
		want := untouched + " out/will"
		if r.Ending != solo.Transfer { // only the master's memory has the will of a closed connection
			want += " | " + untouched
		}
		r.run(untouched, step{func() error { r.c.Conn.Close(); return nil }, want})
	},
	"handover": func(r *interrupted) {
		r.c.send(nil, volatile(inQueue, "consumed"), padded(volatile(inQueue, "v")))
		r.c.consume("in")
		r.c.ack(nil, r.c.expect("a", "b", "consumed", "v")[2])
		switch handOver := func() error { return errorOf(r.operator.HandOver(r.t.Context())) }; r.Ending {
		case solo.Transfer:
			r.run(untouched + " in/v")
		case solo.CrashInGate, solo.CrashInResume: // the successor had the only copy
			r.run(untouched, step{handOver, untouched})
		default:
			r.run(untouched, step{handOver, untouched + " in/v"})
		}
	},
}

func TestInterruptedOperations(t *testing.T) {
	for name, scenario := range interruptedScenarios {
		t.Run(name, func(t *testing.T) {
			solo.InterruptEverywhere(t, master.Config{Bin: master.Bin{Keep: time.Hour, Bytes: 1 << 30}}, func(t *testing.T, n *solo.Interruption) {
				c, err := dial(t, n.Clients(), broker.ConnInfo{ClientID: "id"})
				check(t, err)
				c.send(nil, stored(inQueue, "a"), stored(inQueue, "b"))
				scenario(&interrupted{n, t, c, n.Broker})
			})
		})
	}
}
