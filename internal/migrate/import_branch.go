package migrate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// importBranch replays a prepared XA branch under its original id and prepares it, so that its
// transaction manager finds it. The branch's keys are written to the ledger afterwards and outside
// the branch, because a rollback of the branch would otherwise remove them.
func (im *importer) importBranch(ctx context.Context, b *content.Branch, r *Imported) error {
	if b.ID.FormatID == xaFormatID {
		return im.importInterruptedBatch(ctx, b, r)
	}
	keys, err := im.branchKeys(b)
	if err != nil {
		return err
	}
	if im.superseded || slices.ContainsFunc(keys, im.ledger.has) {
		return im.countBranch(b, keys, r)
	}
	prepared, err := im.prepareOnce(ctx, b, keys, r.Place)
	if refusedWith(err, wording.TornBranch) {
		im.ledger.beginPlace()
		prepared, err = im.prepareOnce(ctx, b, keys, r.Place)
	}
	if err == nil {
		err = im.ledger.write(ctx, &writer{conn: im.to}, r.Place, nil, keys)
	}
	if err != nil {
		return err
	}
	if !prepared {
		return im.countBranch(b, keys, r)
	}
	r.Imported = r.Messages
	im.progress(r.Place, r.Messages)
	return nil
}

// countBranch counts the messages of a branch that is not prepared again. An earlier import may have had only some of
// them, and a prepared branch cannot be extended.
func (im *importer) countBranch(b *content.Branch, keys []content.Key, r *Imported) error {
	for i, op := range slices.Concat(b.Acks, b.Sends) {
		switch {
		case im.ledger.has(keys[i]):
			r.Before++
		case im.superseded:
			r.Outdated++
		case r.Problem == "":
			m, err := im.store.Read(op.Message)
			if err != nil {
				return err
			}
			r.Problem = fmt.Sprintf("the branch was imported before without some messages, which their producers must send again. The first is %s in %s", m.MessageID, op.Target)
		}
	}
	im.progress(r.Place, r.Before+r.Outdated)
	return nil
}

// countAcks adds the acknowledged messages of a branch to ledger.inBranches.
func (im *importer) countAcks(b *content.Branch) error {
	for _, op := range b.Acks {
		m, err := im.store.Read(op.Message)
		if err != nil {
			return err
		}
		im.ledger.inBranches[content.KeyOf(op.Target, m)]++
	}
	return nil
}

// branchKeys returns the ledger keys of an XA branch; there is always at least one. The keys are
// computed from the branch's messages as well as its id, because branches in different stores can
// have the same XA id.
func (im *importer) branchKeys(b *content.Branch) (keys []content.Key, err error) {
	id := content.NewKey("branch", fmt.Sprint(b.ID.FormatID), b.ID.GlobalTransactionID, b.ID.BranchQualifier)
	for _, op := range slices.Concat(b.Acks, b.Sends) {
		m, err := im.store.Read(op.Message)
		if err != nil {
			return nil, err
		}
		key := content.KeyOf(op.Target, m)
		keys = append(keys, content.NewKey("branch message", string(id[:]), string(key[:])))
	}
	if len(keys) == 0 {
		keys = append(keys, id)
	}
	return keys, nil
}

// prepareOnce prepares an XA branch and returns true. It returns false if an interrupted import has
// already prepared the branch. To distinguish that case from an unrelated branch with the same XA
// id, prepareOnce writes an attempt record to the ledger before it prepares the branch. The
// attempts for one XA id are numbered, because only the latest attempt can have prepared the branch
// that exists at the broker.
func (im *importer) prepareOnce(ctx context.Context, b *content.Branch, all []content.Key, place string) (bool, error) {
	first, owner := string(all[0][:]), fmt.Sprintf("%x", all)
	begun := content.NewKey("branch begun", first)
	attempts := 0
	for im.ledger.has(attemptKey(&b.ID, attempts+1, "")) {
		attempts++
	}
	_, existing, err := im.to.listPrepared(ctx)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(existing, func(x *wire.XATransactionID) bool { return *x == b.ID }) {
		// A stored ledger may have no numbered attempts, or only the first key as their owner.
		if attempts == 0 && im.ledger.has(begun) || im.ledger.has(attemptKey(&b.ID, attempts, first)) || im.ledger.has(attemptKey(&b.ID, attempts, owner)) {
			return false, nil
		}
		return false, &peer.Refused{Message: "the broker has another prepared branch with this XA id: commit or roll back that branch, and run this again"}
	}
	if attempts > 0 { // an interrupted attempt leaves the id rollback-only; a refusal means that it has not
		if err := im.to.step(ctx, &b.ID, wire.Rollback); err != nil && im.connectionLost() {
			return false, err
		}
	}
	resent := im.ledger.has(begun) // the earlier attempt may have been committed since
	keys := []content.Key{begun, attemptKey(&b.ID, attempts+1, ""), attemptKey(&b.ID, attempts+1, owner)}
	if err := im.ledger.write(ctx, &writer{conn: im.to}, place, nil, keys); err != nil {
		return false, err
	}
	return true, im.prepareBranch(ctx, b, resent)
}

// attemptKey returns the ledger key of the nth attempt to prepare a branch with the given XA id.
// Each attempt is recorded under two keys: one with an empty owner, which counts the attempts, and
// one whose owner lists the keys of the branch, which identifies the branch and its messages.
func attemptKey(id *wire.XATransactionID, n int, owner string) content.Key {
	return content.NewKey("branch attempt", fmt.Sprint(id.FormatID), id.GlobalTransactionID, id.BranchQualifier, fmt.Sprint(n), owner)
}

// A branchReplay holds the state of an XA branch that is being replayed.
type branchReplay struct {
	*importer
	id        *wire.XATransactionID
	resent    bool // see writer.resent
	writers   map[content.Target]*writer
	sent      map[content.Key]bool
	consumers []*consumer
	joined    []*connection
}

func (im *importer) prepareBranch(ctx context.Context, b *content.Branch, resent bool) error {
	w := &branchReplay{importer: im, id: &b.ID, resent: resent, writers: map[content.Target]*writer{}, sent: map[content.Key]bool{}}
	err := w.replay(ctx, b)
	for _, conn := range w.joined {
		if err == nil {
			err = conn.step(ctx, w.id, wire.End)
		}
	}
	switch {
	case len(w.joined) == 0:
	case err == nil:
		if err = w.joined[0].step(ctx, w.id, wire.Prepare); err == nil {
			err = im.afterStep("prepared")
		}
	default:
		err = errors.Join(err, w.joined[0].step(ctx, w.id, wire.Rollback))
	}
	for _, r := range w.consumers {
		err = errors.Join(err, r.close(ctx))
	}
	return err
}

// replay imports the acknowledged messages last, because a rollback does not remove them. Every target has then
// accepted its messages, so that a refusal leaves none at the broker.
func (w *branchReplay) replay(ctx context.Context, b *content.Branch) error {
	var targets []content.Target
	acknowledged := map[content.Target][]content.Ref{}
	for _, op := range b.Acks {
		if err := w.tryImport(ctx, op); err != nil {
			return err
		}
		if acknowledged[op.Target] == nil {
			targets = append(targets, op.Target)
		}
		acknowledged[op.Target] = append(acknowledged[op.Target], op.Message)
	}
	for _, op := range b.Sends {
		if err := w.send(ctx, op); err != nil {
			return err
		}
	}
	for _, t := range targets {
		if err := w.acknowledge(ctx, t, acknowledged[t]); err != nil {
			return err
		}
	}
	return nil
}

// tryImport sends an acknowledged message in a transaction, and rolls it back.
func (w *branchReplay) tryImport(ctx context.Context, op content.Operation) error {
	to, err := w.writer(ctx, op.Target)
	if err != nil {
		return err
	}
	m, err := w.store.Read(op.Message)
	if err != nil || w.ledger.has(content.KeyOf(op.Target, m)) {
		return err
	}
	if m, err = to.convert(&wire.MessageDispatch{Message: m}); err != nil {
		return &peer.Refused{Message: err.Error()}
	}
	tx := to.conn.newTransaction()
	if err := to.conn.step(ctx, tx, wire.Begin); err != nil {
		return err
	}
	to.renewIdentity(m) // the real send must not look like a duplicate
	m.TransactionID, m.Expiration = tx, 0
	if err = to.conn.Ask(ctx, m); errors.Is(err, wire.ErrTooBig) {
		err = &peer.Refused{Message: fmt.Sprintf("message %s %v", m.MessageID, errTooLong)}
	}
	return errors.Join(err, to.conn.step(ctx, tx, wire.Rollback))
}

// writer returns the writer for a queue or subscription, and opens it if necessary. The writer's
// connection joins the XA branch.
func (w *branchReplay) writer(ctx context.Context, t content.Target) (*writer, error) {
	if to := w.writers[t]; to != nil {
		return to, nil
	}
	to, err := w.openTarget(ctx, t)
	if err != nil {
		return nil, err
	}
	to.resent = to.resent || w.resent
	w.writers[t], w.consumers = to, append(w.consumers, to.target)
	if !slices.Contains(w.joined, to.conn) {
		if err := to.conn.step(ctx, w.id, wire.Begin); err != nil {
			return nil, err
		}
		w.joined = append(w.joined, to.conn)
	}
	return to, nil
}

func (w *branchReplay) send(ctx context.Context, op content.Operation) error {
	to, err := w.writer(ctx, op.Target)
	if err != nil {
		return err
	}
	m, err := w.store.Read(op.Message)
	if err != nil {
		return err
	}
	key := content.KeyOf(op.Target, m)
	if w.sent[key] {
		flagRepeat(op.Target, m)
	}
	w.sent[key] = true
	if m, err = to.convert(&wire.MessageDispatch{Message: m}); err != nil {
		return err
	}
	m.TransactionID = w.id
	return to.conn.Ask(ctx, m)
}

// acknowledge recreates the branch's acknowledgements in one queue or subscription. It imports each
// acknowledged message, receives it from the broker, and acknowledges it in the XA branch. It
// handles one message at a time, to limit memory use.
func (w *branchReplay) acknowledge(ctx context.Context, t content.Target, refs []content.Ref) error {
	to, err := w.writer(ctx, t)
	if err != nil {
		return err
	}
	from := to.target
	if t.Queue != "" {
		if from, err = w.consumerOf(ctx, to, refs); err != nil {
			return err
		}
	}
	skipped := map[string]*wire.MessageDispatch{}
	for _, ref := range refs {
		m, err := w.store.Read(ref)
		if err != nil {
			return err
		}
		if m.Expiration < time.Now().Add(time.Minute).UnixMilli() {
			m.Expiration = 0 // the broker would not deliver an expired message
		}
		if key, _ := w.ledger.distinct(content.KeyOf(t, m)); !w.ledger.has(key) {
			if err := w.ledger.write(ctx, to, t.String(), []*wire.MessageDispatch{{Message: m}}, []content.Key{key}); err != nil {
				return err
			}
		}
		d, err := receive(ctx, from, m, skipped)
		if err != nil {
			return err
		}
		ack := from.newAck([]*wire.MessageDispatch{d}, w.id)
		ack.AckType = wire.AckIndividual
		if err := to.conn.Ask(ctx, ack); err != nil {
			return err
		}
	}
	return nil
}

// consumerOf opens a consumer that selects the given messages of a queue. The consumer has the
// highest priority, so it receives the messages before any application does.
func (w *branchReplay) consumerOf(ctx context.Context, to *writer, refs []content.Ref) (*consumer, error) {
	var ids []string
	for _, ref := range refs {
		m, err := w.store.Read(ref)
		if err != nil {
			return nil, err
		}
		ids = append(ids, "'"+strings.ReplaceAll(m.MessageID.String(), "'", "''")+"'")
	}
	info := &wire.ConsumerInfo{Destination: to.queue, Priority: math.MaxInt8, PrefetchSize: int32(len(refs)) + sameIDs, BrokerPath: to.conn.distantPath()}
	if selector := "JMSMessageID IN (" + strings.Join(ids, ",") + ")"; len(selector) <= maxBranchSelector {
		info.Selector = selector
	} else {
		info.PrefetchSize, info.Exclusive = 0, true // without a prefetch, the priority does not suffice
	}
	r, err := to.conn.subscribe(ctx, info)
	if err == nil {
		w.consumers = append(w.consumers, r)
	}
	return r, err
}

// sameIDs is the prefetch for other messages that the selector matches, because applications can reuse a JMSMessageID.
const sameIDs = 1000

// maxBranchSelector is the maximum length in bytes of the selector that consumerOf builds. If a
// branch needs a longer selector, its messages are found by reading the queue from its head
// instead.
const maxBranchSelector = 8 << 10

// receive waits for the delivery of m. Other messages return to the broker
// when the consumer closes. skipped keeps them without their bodies, because a later call may want one.
func receive(ctx context.Context, r *consumer, m *wire.Message, skipped map[string]*wire.MessageDispatch) (*wire.MessageDispatch, error) {
	id := messageKey(&wire.MessageDispatch{Message: m})
	if d := skipped[id]; d != nil {
		delete(skipped, id)
		return d, nil
	}
	missing := &peer.Refused{Message: fmt.Sprintf("the broker does not deliver the message %s, which the branch has acknowledged: an application may have received it, or its queue is paused", m.MessageID)}
	for {
		wait, cancel := context.WithTimeout(ctx, responseTimeout)
		var err error
		if r.info.PrefetchSize == 0 {
			err = r.conn.Ask(wait, &wire.MessagePull{ConsumerID: r.info.ConsumerID, Destination: r.info.Destination})
		}
		var d *wire.MessageDispatch
		if err == nil {
			d, err = r.next(wait)
		}
		cancel()
		switch {
		case ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded):
			return nil, missing
		case err != nil:
			return nil, err
		case d.Message != nil && messageKey(d) == id:
			return d, nil
		case d.Message != nil:
			skipped[messageKey(d)] = d
			d.Message.Content, d.Message.Properties = nil, nil
		}
	}
}
