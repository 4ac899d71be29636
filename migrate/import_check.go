package migrate

import (
	"context"
	"strconv"

	"github.com/quorate/quorate/internal/amqstore/content"
	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// errImported refuses the migration of messages that quorate import has already copied from the old
// broker's files to the new broker. The migration does not simply discard such messages, because
// the operator may have purged the copies after a trial import.
var errImported = &peer.Refused{Message: "quorate import has already copied messages from here to the new broker. " +
	"Stop the old broker and import its files again, which adds only the new messages. " +
	"To move all messages a second time, delete the queue " + Ledger + " at the new broker with --force"}

// readImported reads the ledger of the new broker once, if that broker has one.
func (m *mover) readImported(ctx context.Context, state *brokerState) (err error) {
	if m.imported == nil && m.to.isQuorate() && state.destinations[*ledgerQueue] {
		m.imported, err = readLedger(ctx, m.to)
	}
	return err
}

// checkImported returns errImported if the ledger has one of the messages of a target.
func (m *mover) checkImported(t content.Target, all []*wire.MessageDispatch) error {
	if m.imported == nil {
		return nil
	}
	for _, d := range all {
		if d.Message.MessageID != nil && m.imported.has(content.KeyOf(t, d.Message)) {
			return errImported
		}
	}
	return nil
}

// checkImportedJobs returns errImported if the ledger has one of the jobs.
func (m *mover) checkImportedJobs(all []*job) error {
	for _, j := range all {
		if to := j.listed.OriginalDestination; m.imported != nil && to != nil && m.imported.has(m.imported.jobKey(j.id, to, j.listed.Timestamp)) {
			return errImported
		}
	}
	return nil
}

// jobKey returns the ledger key of a scheduled message. It includes the destination, because jobs
// for different destinations can have the same id. An AMQP sender can reuse an id, so the key of such a job also
// includes the message's timestamp, unless version 0.3 has imported the job.
func (g *ledger) jobKey(id string, to *wire.Destination, sent int64) content.Key {
	key := content.NewKey("job", id, destinationURI(to))
	if scheduledID(id, &wire.MessageID{}).TextView == "" || g.has(key) {
		return key
	}
	return content.NewKey("job", id, destinationURI(to), strconv.FormatInt(sent, 10))
}
