package migrate

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// xaFormatID distinguishes the XA branches of this package from those of transaction managers.
const xaFormatID = 0x51756f72

// maxXIDPart is the maximum length in bytes of a global transaction id or a branch qualifier [XA
// §4.2].
const maxXIDPart = 64

// newBatchName returns a unique name for a batch.
func newBatchName() string { return "migrate-" + rand.Text() }

// newBranch returns a new XA id for a batch at the old broker. The branch qualifier is the name of
// the new broker.
func newBranch(to *connection) *wire.XATransactionID {
	name := to.name()
	return &wire.XATransactionID{FormatID: xaFormatID, GlobalTransactionID: newBatchName(), BranchQualifier: name[:min(len(name), maxXIDPart)]}
}

// prepare prepares an XA branch that contains the acknowledgement. No other consumer receives the
// acknowledged messages unless the branch is rolled back.
func (conn *connection) prepare(ctx context.Context, x *wire.XATransactionID, ack *wire.MessageAck) error {
	if err := conn.step(ctx, x, wire.Begin); err != nil {
		return err
	}
	if err := conn.Send(ack, nil); err != nil { // see commitAck
		return fmt.Errorf("acknowledge: %w", err)
	}
	if err := conn.step(ctx, x, wire.End); err != nil {
		return err
	}
	return conn.step(ctx, x, wire.Prepare)
}

var stepNames = map[wire.TransactionStep]string{wire.Begin: "begin", wire.End: "end", wire.Prepare: "prepare",
	wire.CommitOnePhase: "commit", wire.CommitTwoPhase: "commit", wire.Rollback: "roll back"}

// step sends a transaction command, such as begin or commit, and waits for the response.
func (conn *connection) step(ctx context.Context, id wire.TransactionID, s wire.TransactionStep) error {
	answer, err := conn.Answer(ctx, &wire.TransactionInfo{ConnectionID: conn.ID(), TransactionID: id, Step: s})
	if err != nil {
		return fmt.Errorf("%s a transaction: %w", stepNames[s], err)
	}
	const readOnly = 3 // XA_RDONLY: the branch has ended [XA §3.8]
	if vote, ok := answer.(*wire.IntegerResponse); ok && s == wire.Prepare && vote.Result == readOnly {
		return fmt.Errorf("the broker has lost the acknowledgements of a transaction: it reports the XA branch as read-only")
	}
	return nil
}

// listPrepared returns the prepared XA branches of this package and those of applications.
func (conn *connection) listPrepared(ctx context.Context) (own, others []*wire.XATransactionID, err error) {
	answer, err := conn.Answer(ctx, &wire.TransactionInfo{ConnectionID: conn.ID(), Step: wire.Recover})
	if err != nil {
		return nil, nil, fmt.Errorf("list prepared transactions: %w", err)
	}
	list, ok := answer.(*wire.DataArrayResponse)
	if !ok {
		return nil, nil, fmt.Errorf("list prepared transactions: %s returned %T instead of a list", conn, answer)
	}
	for _, d := range list.Data {
		if x, ok := d.(*wire.XATransactionID); ok && x.FormatID == xaFormatID {
			own = append(own, x)
		} else if ok {
			others = append(others, x)
		}
	}
	return own, others, nil
}

// surveyPrepared adds the prepared branches to a plan. Brokers do not list the messages of a
// branch, so every branch is reported, regardless of which destinations are moved.
func (conn *connection) surveyPrepared(ctx context.Context, p *Plan) error {
	own, others, err := conn.listPrepared(ctx)
	for _, x := range own {
		p.Left = append(p.Left, Left{"transaction " + x.GlobalTransactionID, "it holds a batch of an interrupted migration: run that migration again"})
	}
	for _, x := range others {
		name := fmt.Sprintf("%d:%x:%x", x.FormatID, x.GlobalTransactionID, x.BranchQualifier)
		p.Prepared = append(p.Prepared, name)
		p.Left = append(p.Left, Left{"XA transaction " + name, "it is prepared and holds messages: let its transaction manager commit it or roll it back at the old broker, and run this again. " +
			"Messages that it has received from a durable subscription may move with that subscription, and are duplicates if it commits"})
	}
	slices.Sort(p.Prepared)
	return err
}

// recoverBranches ends the XA branches of an interrupted migration. It commits a branch if the new
// broker has its record, and rolls it back otherwise.
func (m *mover) recoverBranches(ctx context.Context) error {
	open, _, err := m.from.listPrepared(ctx)
	if err != nil {
		return err
	}
	name := newBranch(m.to).BranchQualifier
	if i := slices.IndexFunc(open, func(x *wire.XATransactionID) bool { return x.BranchQualifier != name }); i >= 0 {
		return fmt.Errorf("a migration from %s to the broker %q was interrupted: finish that migration first", m.from, open[i].BranchQualifier)
	}
	for _, x := range open {
		r := m.records.byName[x.GlobalTransactionID]
		end := wire.TransactionStep(wire.Rollback)
		if r != nil {
			end = wire.CommitTwoPhase
		}
		if err := m.from.step(ctx, x, end); err != nil {
			return err
		}
		if r != nil {
			r.matched = true
			m.confirmed += r.messages
			m.count(r.place, r.messages, 0)
		}
	}
	for _, r := range m.records.filter(func(place string) bool { return place == copiesPlace }) {
		if err := m.removeCopies(ctx, r); err != nil {
			return err
		}
	}
	ofQueues := m.records.filter(func(place string) bool { return strings.HasPrefix(place, "queue://") })
	return m.records.delete(ctx, slices.DeleteFunc(ofQueues, func(r *record) bool { return !r.matched })...)
}

// flagArrived sets the redelivered flag of the messages that a record without a branch lists. Such
// a branch was usually committed, but an operator may have rolled it back.
func (m *mover) flagArrived(place string, b *batch) {
	arrived, _ := m.records.ids(func(p string) bool { return p == place })
	for _, d := range b.messages {
		if len(arrived) > 0 && arrived[messageKey(d)] != nil {
			d.RedeliveryCounter = max(d.RedeliveryCounter, 1)
		}
	}
}

// deleteUnmatched deletes the records without a branch whose queues have moved completely.
func (m *mover) deleteUnmatched(ctx context.Context) error {
	return m.records.deleteFinished(ctx, m.from, m.records.filter(func(place string) bool {
		name, ok := strings.CutPrefix(place, "queue://")
		return ok && m.opt.includes(&wire.Destination{Kind: wire.TypeQueue, Name: name}) &&
			!slices.ContainsFunc(m.plan.Queues, func(q Queue) bool { return q.Name == name && q.Messages > 0 })
	}))
}
