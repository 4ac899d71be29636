package combination

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
)

// An operator records the commands that must be undone or completed before the drain.
type operator struct {
	discarded, moved, paused map[*quorate]bool
	archived                 []*entry
	unmigrated               bool
}

// onQueue limits a command to scenarios in which Quorate has a queue for it.
func onQueue(f func(*run, *quorate, Step) error) func(*run, Step) error {
	return func(r *run, step Step) error {
		if q, ok := r.brokers[step.Index%r.Settings.brokers()].(*quorate); ok && r.is(queueDestinations) {
			return f(r, q, step)
		}
		return nil
	}
}

func mark(set *map[*quorate]bool, q *quorate) {
	if *set == nil {
		*set = map[*quorate]bool{}
	}
	(*set)[q] = true
}

// command calls an operation of the JSON API on all messages of a queue. A queue that does not exist is no error.
func (r *run) command(ctx context.Context, q *quorate, queue, operation, to string) error {
	var body any
	switch operation {
	case "move", "copy":
		body = map[string]any{"all": true, "to": to}
	case "remove", "retry":
		body = map[string]any{"all": true}
	}
	err := q.api(ctx, "POST", "/queues/"+queue+"/"+operation, body, nil)
	if err != nil && strings.Contains(err.Error(), "404 Not Found") {
		r.logf("%v", err)
		return nil
	}
	return unlessIncomplete(err)
}

// unlessIncomplete ignores the failure of a command that has skipped messages, as it must while
// consumers hold them. The ledger accounts for those messages.
func unlessIncomplete(err error) error {
	if err != nil && strings.Contains(err.Error(), "the operation is incomplete") {
		return nil
	}
	return err
}

// repeatable performs a command that has the same result if it is repeated.
func (r *run) repeatable(q *quorate, queue, operation, to string) error {
	return r.mustSucceed(operation+" "+queue, func(ctx context.Context) error { return r.command(ctx, q, queue, operation, to) })
}

func (r *run) discard(q *quorate, step Step) error {
	mark(&r.operator.discarded, q)
	if r.is(networked) || slices.ContainsFunc(r.consumers, func(c *consumer) bool { return c.conn != nil || c.branch != "" }) {
		r.ledger.allow(r.consumers[0].target) // a message in flight can be both restored and consumed
	}
	return r.repeatable(q, operatedQueue(r.Settings), step.Verb, "")
}

// restore restores from the bin only the messages that the operator discarded. Any other message in
// the bin counts as lost. A message that a consumer holds stays in the bin, so the final drain
// calls restore again.
func (r *run) restore(*quorate, Step) error {
	for q := range r.operator.discarded {
		err := r.mustSucceed("restore from the bin", func(ctx context.Context) error {
			var bin struct {
				Items []struct{ ID, Destination, User string }
			}
			err := q.api(ctx, "GET", "/bin", nil, &bin)
			for _, item := range bin.Items {
				if err == nil && item.User == "admin" && item.Destination == "queue://"+operatedQueue(r.Settings) {
					err = unlessIncomplete(q.api(ctx, "POST", "/bin/"+item.ID+"/restore", nil, nil))
				}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *run) move(q *quorate, _ Step) error {
	mark(&r.operator.moved, q)
	return r.repeatable(q, operatedQueue(r.Settings), "move", parked)
}

func (r *run) moveBack(*quorate, Step) error {
	return r.undo(r.operator.moved, parked, "move", operatedQueue(r.Settings))
}

func (r *run) pause(q *quorate, _ Step) error {
	mark(&r.operator.paused, q)
	return r.repeatable(q, operatedQueue(r.Settings), "pause", "")
}

func (r *run) resume(*quorate, Step) error {
	return r.undo(r.operator.paused, operatedQueue(r.Settings), "resume", "")
}

func (r *run) undo(brokers map[*quorate]bool, queue, operation, to string) error {
	for q := range brokers {
		if err := r.repeatable(q, queue, operation, to); err != nil {
			return err
		}
	}
	clear(brokers)
	return nil
}

var archiveQueue = destination{name: archive}

func (r *run) archive(*quorate, Step) error {
	e := r.ledger.add()
	r.ledger.expect(e, archiveQueue.String(), 1, true)
	r.sendPlain(0, e, outgoing{to: archiveQueue, body: e.body})
	r.operator.archived = append(r.operator.archived, e)
	return nil
}

func (r *run) copy(*quorate, Step) error {
	err := r.try("copy", func(ctx context.Context) error {
		return r.command(ctx, r.brokers[0].(*quorate), archive, "copy", operatedQueue(r.Settings))
	})
	for _, e := range r.operator.archived {
		r.ledger.expect(e, r.consumers[0].target, 1, err == nil && e.sent == confirmed)
	}
	return nil
}

func (r *run) retryDeadLetters(Step) error {
	for _, b := range r.brokers {
		q, ok := b.(*quorate)
		if !ok {
			continue
		}
		pending, err := r.pendingAt(q)
		if err != nil {
			return err
		}
		for _, queue := range deadLetterQueues(pending) {
			if err := r.repeatable(q, queue, "retry", ""); err != nil {
				return err
			}
		}
	}
	return nil
}

func deadLetterQueues(pending map[string]int) (queues []string) {
	for _, key := range slices.Sorted(maps.Keys(pending)) {
		if name, _ := strings.CutPrefix(key, "queue://"); strings.HasPrefix(name, dlqPrefix) {
			queues = append(queues, name)
		}
	}
	return queues
}

func (r *run) sendOld(*quorate, Step) error {
	e := r.ledger.add()
	r.ledger.expect(e, r.consumers[0].target, 1, true)
	e.maybeAtOldBroker = r.is(networked)
	r.sendPlain(r.oldBroker(), e, outgoing{to: destination{name: operatedQueue(r.Settings)}, body: e.body})
	r.operator.unmigrated = true
	return nil
}

// migrate moves the queue from the old broker to the producer's. If the command fails, the drain finds the messages at the old broker.
func (r *run) migrate(*quorate, Step) error {
	r.operator.unmigrated = false
	err := r.try("migrate", func(context.Context) error {
		ctx, cancel := context.WithTimeout(r.ctx, longTimeout) // the command makes many calls
		defer cancel()
		out, err := exec.CommandContext(ctx, r.runner.Binary, "migrate", "tcp://"+r.stableProxies[r.oldBroker()].addr(),
			"--to", "tcp://"+r.stableProxies[0].addr(), "--queue", operatedQueue(r.Settings)).CombinedOutput()
		r.logf("migrate: %s", strings.Join(strings.Fields(string(out)), " "))
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
		return err
	})
	for _, e := range r.ledger.entries {
		e.maybeAtOldBroker = e.maybeAtOldBroker || err != nil || r.is(networked)
	}
	return nil
}
