package migrate

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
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

// checkImported returns errImported if the ledger has one of the messages of a target. It flags the possible
// duplicates of imported jobs and of retired batches.
func (m *mover) checkImported(t content.Target, all []*wire.MessageDispatch) error {
	if m.imported == nil {
		return nil
	}
	for _, d := range all {
		if d.Message.MessageID != nil && m.imported.has(content.KeyOf(t, d.Message)) {
			return errImported
		}
		if m.imported.hasArrived(t, d) {
			d.RedeliveryCounter = max(d.RedeliveryCounter, 1)
		}
		m.imported.flagJobDelivery(d.Message)
	}
	return nil
}

// checkImportedJobs returns errImported if the ledger has one of the jobs.
func (m *mover) checkImportedJobs(all []*job) error {
	for _, j := range all {
		g, to := m.imported, j.listed.OriginalDestination
		if g != nil && to != nil && (g.has(g.jobKey(j.id, to, j.listed)) || g.staged[j.contentKey()]) {
			return errImported
		}
	}
	return nil
}

// jobKey returns the ledger key of a scheduled message. It includes the destination, because jobs
// for different destinations can have the same id. An AMQP sender or a restarted ActiveMQ can reuse an id, so the key
// also includes the message's timestamp, or else its body, unless the ledger has the key without them.
func (g *ledger) jobKey(id string, to *wire.Destination, m *wire.Message) content.Key {
	key := content.NewKey("job", id, destinationURI(to))
	_, _, counted := wire.ParseMessageID(id)
	if !counted && scheduledID(id, &wire.MessageID{}).TextView == "" || g.has(key) {
		return key
	}
	if m.Timestamp == 0 {
		return content.NewKey("job", id, destinationURI(to), "0", string(m.Content))
	}
	return content.NewKey("job", id, destinationURI(to), strconv.FormatInt(m.Timestamp, 10))
}

// contentKey identifies a job in a broker's list, in the staging queue and in a store. Unlike jobKey, it distinguishes
// jobs that share an id and a timestamp, so it proves that a staged job is a copy.
func (j *job) contentKey() content.Key {
	m := j.listed
	head := fmt.Sprint(m.OriginalDestination, m.Timestamp, j.delay, j.period, j.repeat)
	return content.NewKey(append(j.sortedProperties(), "job content", restoreEnding.ReplaceAllString(j.id, "$1"), head, j.cron, m.CorrelationID, m.GroupID, string(m.Content))...)
}

// restoreEnding matches the job id of a Quorate cluster after a restore or a migration. A salvage knows only its first part.
var restoreEnding = regexp.MustCompile(`^(ID:job-[0-9]+)-r[0-9a-f]+$`)

// storedContentKey returns the contentKey of a job of the current store.
func (im *importer) storedContentKey(id string, m wire.Message) content.Key {
	if number, _, ok := strings.Cut(id, "-"); ok && im.store.Format == "Quorate" { // a salvage appends a hash
		id = "ID:job-" + number // as the broker lists it
	}
	j, _ := readJob(&m) // reschedule reports the error
	j.id, m.OriginalDestination = id, m.Destination
	return j.contentKey()
}

// flagJobDelivery sets the redelivered flag of a message from the old broker's scheduler, if an earlier run has imported
// jobs. Both brokers may have delivered that job. The job's key is unknown, because a delivery can change the destination
// and the timestamp.
func (g *ledger) flagJobDelivery(m *wire.Message) {
	if g.hadJobs && bytes.Contains(m.Properties, []byte(propJob)) {
		m.RedeliveryCounter = max(m.RedeliveryCounter, 1)
	}
}
