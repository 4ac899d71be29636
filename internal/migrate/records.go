package migrate

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// Records is the name of the queue in which the new broker keeps a record of each batch that has
// arrived. The queue is empty after a migration that was not interrupted.
const Records = "Quorate.Migration"

var recordQueue = &wire.Destination{Kind: wire.TypeQueue, Name: Records}

// onlyRecords is a selector that skips the messages that applications have sent to a queue of records.
const onlyRecords = "place IS NOT NULL"

// unfinishedWork selects the records and staged jobs that an interrupted migration has left.
const unfinishedWork = onlyRecords + " OR " + propFrom + " IS NOT NULL"

// A record is a message at the new broker that proves the arrival of a batch. The import's ledger
// uses the same format.
type record struct {
	name         string
	from         string // the old broker
	place        string // the queue or subscription that the messages came from
	messages     int
	ids          string // the message keys, one per line
	id           *wire.MessageID
	queue        *wire.Destination // nil means Records
	matched      bool              // the old broker still had the batch's branch or one of its messages
	acknowledged int               // the number of its messages that this run has removed from a subscription
	keys         []string          // the old broker's key of each published message, whose identity may have been renewed
	copies       *record           // lists the copies that the new broker made of the batch; nil if it made none

	checksums string // the end of ids after checksumPrefix; set by readRecord
}

// message encodes the record as a message. The message has no timestamp, because a
// timeStampingBrokerPlugin would compute an expiration from a timestamp.
func (r *record) message() (*wire.Message, error) {
	properties, err := wire.AppendMap(nil, []wire.Property{{Name: "from", Value: r.from}, {Name: "place", Value: r.place}, {Name: "messages", Value: int32(r.messages)}})
	return &wire.Message{Kind: wire.TypeTextMessage, Destination: cmp.Or(r.queue, recordQueue), Persistent: true, Priority: 4,
		CorrelationID: r.name, Properties: properties, Content: wire.AppendText(nil, []byte(r.ids))}, err
}

// joinKeys returns the keys of the messages, one per line.
func joinKeys(all []*wire.MessageDispatch, key func(*wire.MessageDispatch) string) string {
	var ids strings.Builder
	for _, d := range all {
		ids.WriteString(key(d))
		ids.WriteByte('\n')
	}
	return ids.String()
}

// checksumPrefix starts the last line of a subscription's record, which has a checksum for each message. That line is
// no message key.
const checksumPrefix = "checksums"

// checksum distinguishes messages that have the same key. The result begins with a space.
func checksum(d *wire.MessageDispatch) string {
	return fmt.Sprintf(" %08x", crc32.Update(crc32.ChecksumIEEE(fmt.Appendf(nil, "%s %d", messageKey(d), d.Message.Timestamp)), crc32.IEEETable, d.Message.Content))
}

func checksumLine(all []*wire.MessageDispatch) string {
	line := []byte(checksumPrefix)
	for _, d := range all {
		line = append(line, checksum(d)...)
	}
	return string(line) + "\n"
}

// proves reports whether a record that lists the key of d refers to d, and not to another message with that key.
// A stored record may have no checksums.
func (r *record) proves(d *wire.MessageDispatch) bool {
	return r.checksums == "" || strings.Contains(r.checksums, checksum(d))
}

// matchRecords marks the records that list the key of d as matched, and reports whether one proves that d has arrived.
func matchRecords(listing []*record, d *wire.MessageDispatch) (arrived bool) {
	for _, r := range listing {
		r.matched, arrived = true, arrived || r.proves(d)
	}
	return arrived
}

func readRecord(m *wire.Message) (*record, error) {
	r := &record{name: m.CorrelationID, id: m.MessageID}
	ids, err := wire.DecodeText(m.Content)
	if err != nil {
		return nil, fmt.Errorf("decode a record in %s: %w", Records, err)
	}
	r.ids = string(ids)
	_, r.checksums, _ = strings.Cut(r.ids, "\n"+checksumPrefix)
	properties, err := wire.DecodeMap(m.Properties)
	if err != nil {
		return nil, fmt.Errorf("decode a record in %s: %w", Records, err)
	}
	for _, p := range properties {
		switch p.Name {
		case "from":
			r.from, _ = p.Value.(string)
		case "place":
			r.place, _ = p.Value.(string)
		case "messages":
			n, _ := p.Value.(int32)
			r.messages = int(n)
		}
	}
	return r, nil
}

// records holds the batch records that were read from the queue [Records] at the new broker. The
// migration must be the only consumer of that queue.
type records struct {
	*consumer
	byName map[string]*record
}

// openRecords starts a consumer of the queue Records and reads all records.
func openRecords(ctx context.Context, conn *connection) (*records, error) {
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: recordQueue, Selector: onlyRecords, DispatchAsync: true, BrokerPath: conn.distantPath()})
	if err != nil {
		return nil, fmt.Errorf("read the queue %s of %s: %w", Records, conn, err)
	}
	rs := &records{r, map[string]*record{}}
	if err = rs.refresh(ctx); err == nil && len(rs.filter(func(place string) bool { return place != stagedPlace })) > 0 {
		err = conn.checkIntact(ctx, recordQueue)
	}
	return rs, err
}

// checkIntact returns a refusal if the broker has damaged messages. The records in a queue then prove no arrival, because
// they can outlive their messages. Only Quorate gives the selector that meaning.
func (conn *connection) checkIntact(ctx context.Context, queue *wire.Destination) (err error) {
	if conn.isQuorate() {
		_, err = conn.countSelected(ctx, queue, "QuorateIntact = TRUE")
	}
	return err
}

// refresh reads all records, including those from the last transaction of a killed run, which may
// not have reached the broker's disk yet. It sends a marker record and reads up to that marker.
// This finds all earlier records, because the broker stores messages in order.
func (rs *records) refresh(ctx context.Context) error {
	last := &record{name: newBatchName(), from: rs.conn.String()}
	err := rs.write(ctx, last)
	if err == nil {
		err = rs.deleteNew(ctx, last.name)
	}
	if err != nil {
		return err
	}
	return rs.delete(ctx, rs.filter(func(place string) bool { return place == "" })...) // the markers of interrupted runs
}

// write stores a record outside a transaction.
func (rs *records) write(ctx context.Context, r *record) error {
	m, err := r.message()
	if err != nil {
		return err
	}
	return rs.conn.Ask(ctx, rs.conn.assignID(m))
}

// pull reads the next record and reports whether there was one. The record stays in the queue until
// delete acknowledges it.
func (rs *records) pull(ctx context.Context) (more bool, err error) {
	d, err := rs.pullOne(ctx)
	if err != nil || d == nil {
		return false, err
	}
	r, err := readRecord(d.Message)
	if err != nil {
		return true, err
	}
	if earlier := rs.byName[r.name]; earlier != nil && (r.place == stagedPlace || r.place == scheduledPlace) { // a salvage has added a second copy
		err = rs.delete(ctx, earlier)
	}
	rs.byName[r.name] = r
	return true, err
}

// filter returns the records for whose place the function wanted returns true.
func (rs *records) filter(wanted func(place string) bool) (selected []*record) {
	for _, r := range rs.byName {
		if wanted(r.place) {
			selected = append(selected, r)
		}
	}
	return selected
}

// ids returns the keys of the messages that have arrived at the new broker although the old broker
// may still have them. It also returns the records that list those keys. It considers only the
// records for whose place the function wanted returns true.
func (rs *records) ids(wanted func(place string) bool) (arrived map[string][]*record, selected []*record) {
	arrived, selected = map[string][]*record{}, rs.filter(wanted)
	for _, r := range selected {
		for id := range strings.Lines(r.ids) {
			id = strings.TrimSuffix(id, "\n")
			arrived[id] = append(arrived[id], r)
		}
	}
	return arrived, selected
}

// deleteNew waits for a record that was just written, and deletes it.
func (rs *records) deleteNew(ctx context.Context, name string) error {
	for began := time.Now(); rs.byName[name] == nil; {
		more, err := rs.pull(ctx)
		if err == nil && !more {
			err = timing.Sleep(ctx, 10*time.Millisecond) // the broker may deliver the record with a short delay
		}
		if err == nil && time.Since(began) > responseTimeout {
			err = fmt.Errorf("a record that was written to the queue %s was not delivered: check that no other consumer reads that queue, and remove its messages that lack the property \"place\"", Records)
		}
		if err != nil {
			return err
		}
	}
	return rs.delete(ctx, rs.byName[name])
}

// recordsFrom returns each selected record that names the old broker as its source, or whose batch was found
// at the old broker. The other records may belong to an interrupted migration from another broker.
func recordsFrom(from *connection, selected []*record) []*record {
	return slices.DeleteFunc(selected, func(r *record) bool { return !r.matched && r.from != from.String() })
}

// deleteFinished deletes the selected records of the old broker.
func (rs *records) deleteFinished(ctx context.Context, from *connection, selected []*record) error {
	return rs.delete(ctx, recordsFrom(from, selected)...)
}

// delete removes records from the queue by acknowledging them.
func (rs *records) delete(ctx context.Context, selected ...*record) error {
	for _, r := range selected {
		if err := rs.conn.Ask(ctx, &wire.MessageAck{Destination: recordQueue, ConsumerID: rs.info.ConsumerID, AckType: wire.AckIndividual,
			FirstMessageID: r.id, LastMessageID: r.id, MessageCount: 1}); err != nil {
			return err
		}
		delete(rs.byName, r.name)
	}
	return nil
}
