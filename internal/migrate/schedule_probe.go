package migrate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// The probes find out what a scheduler accepts, and schedule nothing.

var errNoScheduler = &peer.Refused{Message: "the new broker would deliver the scheduled messages immediately, because its schedulerSupport is off"}

// hasJobs reports whether the broker lists a scheduled message. A broker without a scheduler gets no request,
// because its wildcard subscriptions would store it.
func (conn *connection) hasJobs(ctx context.Context) (found bool, err error) {
	if err = conn.checkScheduler(ctx, nil); errors.Is(err, errNoScheduler) {
		return false, nil
	}
	if err == nil {
		err = conn.eachJob(ctx, func(*job) { found = true })
	}
	return found, err
}

// checkScheduler returns an error if the broker has no scheduler, refuses the repetitions of one of the jobs, or the
// user may not send it requests.
func (conn *connection) checkScheduler(ctx context.Context, jobs []*job) error {
	temp, err := conn.createTemp(ctx, wire.TypeTempQueue)
	if err != nil {
		return err
	}
	err = conn.tryDelay(ctx, &wire.Message{Destination: temp}) // ActiveMQ would read a transacted delay only after the commit
	if err == nil {
		err = conn.tryRepeat(ctx, temp, jobs)
	}
	if err == nil {
		err = conn.sendSchedulerRequest(ctx, wire.Property{Name: propAction, Value: ""})
	}
	return errors.Join(err, conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: temp, OperationType: wire.RemoveDestination}))
}

// tryRepeat returns a refusal if a job exceeds the broker's maxSchedulerRepeatAllowed. The probe is never scheduled,
// because its cron entry is invalid. A broker reads that entry only after it has checked the limit.
func (conn *connection) tryRepeat(ctx context.Context, to *wire.Destination, jobs []*job) error {
	var most int64
	var id string
	for _, j := range jobs {
		if _, left := j.timing(time.Now()); left > most {
			most, id = left, j.id
		}
	}
	if most == 0 {
		return nil
	}
	properties, err := wire.AppendMap(nil, []wire.Property{{Name: propRepeat, Value: int32(most)}, {Name: propCron, Value: "invalid"}})
	if err == nil {
		err = conn.Ask(ctx, conn.assignID(&wire.Message{Kind: wire.TypeMessage, Destination: to, Properties: properties}))
	}
	refused, ok := errors.AsType[*peer.Refused](err)
	if !ok {
		return err
	}
	if strings.Contains(strings.ToLower(refused.Message), wording.Repeat) {
		return &peer.Refused{Message: fmt.Sprintf("scheduled message %s has %d repetitions: raise the new broker's maxSchedulerRepeatAllowed, or delete that job at the old broker, and run this again", id, most)}
	}
	return nil
}

// tryDelay sends m with an invalid delay, and returns a refusal if the broker accepts it. Only a scheduler reads the
// delay. Quorate's error quotes the property's name and ActiveMQ's its value, so both are the same text.
func (conn *connection) tryDelay(ctx context.Context, m *wire.Message) error {
	_, err := conn.sendInvalidDelay(ctx, m)
	return err
}

// sendInvalidDelay is tryDelay with more properties. It also returns the scheduler's error text.
func (conn *connection) sendInvalidDelay(ctx context.Context, m *wire.Message, more ...wire.Property) (refusal string, err error) {
	m.Kind = wire.TypeMessage
	if m.Properties, err = wire.AppendMap(nil, append(more, wire.Property{Name: propDelay, Value: propDelay})); err != nil {
		return "", err
	}
	if err = conn.Ask(ctx, conn.assignID(m)); err == nil {
		return "", errNoScheduler
	}
	if refused, ok := errors.AsType[*peer.Refused](err); ok && strings.Contains(refused.Message, propDelay) {
		return refused.Message, nil
	}
	return "", err
}

// askScheduler returns Quorate's answer to a query, or "" for another broker. The answer is part of the refusal of an
// invalid delay, so the request is never scheduled.
func (m *mover) askScheduler(ctx context.Context, conn *connection, query ...wire.Property) (string, error) {
	if conn == nil || !conn.isQuorate() {
		return "", nil
	}
	if m.from == nil { // an import needs no permission for temporary queues
		tx := conn.newTransaction()
		if err := conn.step(ctx, tx, wire.Begin); err != nil {
			return "", err
		}
		refusal, err := conn.sendInvalidDelay(ctx, &wire.Message{Destination: ledgerQueue, Persistent: true, TransactionID: tx}, query...)
		return refusal, errors.Join(err, conn.step(ctx, tx, wire.Rollback))
	}
	temp, err := conn.createTemp(ctx, wire.TypeTempQueue)
	if err != nil {
		return "", err
	}
	refusal, err := conn.sendInvalidDelay(ctx, &wire.Message{Destination: temp}, query...)
	return refusal, errors.Join(err, conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: temp, OperationType: wire.RemoveDestination}))
}

// tryJobs schedules the jobs at a new Quorate broker in a transaction, and rolls it back. A job that the broker refuses
// thus stops the move before its batch has left the old broker.
func (m *mover) tryJobs(ctx context.Context, jobs []*job) error {
	if !m.to.isQuorate() {
		return m.to.tryDestinations(ctx, jobs)
	}
	tx := m.to.newTransaction()
	if err := m.to.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	for _, j := range jobs {
		w, err := j.message(time.Now())
		if err == nil {
			w.TransactionID = tx
			err = m.to.Ask(ctx, m.to.assignID(w))
		}
		if errors.Is(err, wire.ErrTooBig) {
			err = &peer.Refused{Message: errTooLong.Error()}
		}
		if err != nil {
			return errors.Join(fmt.Errorf("scheduled message %s: %w", j.id, err), m.to.step(ctx, tx, wire.Rollback))
		}
	}
	return m.to.step(ctx, tx, wire.Rollback)
}

// tryDestinations returns a refusal if the user may not write to the destination of a job. It must follow
// checkScheduler, because a broker without a scheduler would deliver the probes.
func (conn *connection) tryDestinations(ctx context.Context, jobs []*job) error {
	tried := map[wire.Destination]bool{}
	for _, j := range jobs {
		to := j.listed.OriginalDestination
		if to == nil || tried[*to] {
			continue
		}
		tried[*to] = true
		if err := conn.tryDelay(ctx, &wire.Message{Destination: to}); err != nil {
			return fmt.Errorf("scheduled message %s: %w", j.id, err)
		}
	}
	return nil
}
