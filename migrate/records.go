package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/openwire/wire"
)

// Records is the queue of the new broker that says which batches have arrived. It is empty when
// nothing was interrupted.
const Records = "Quorate.Migration"

var recordQueue = &wire.Destination{Kind: wire.TypeQueue, Name: Records}

// A record says that a batch has arrived.
type record struct {
	name     string
	from     string // the old broker
	place    string // that the messages were in
	messages int
	ids      string // of the messages, one a line, if no transaction knows them
	id       *wire.MessageID
	queue    *wire.Destination // nil is Records
	matched  bool              // the old broker still had something of it
	copies   *record           // lists the copies that the new broker made of the batch; nil if it made none
}

// message returns what a record is at the new broker. It has no time: from that a timeStampingBrokerPlugin would
// reckon when it expires.
func (r *record) message() (*wire.Message, error) {
	properties, err := wire.AppendMap(nil, []wire.Property{{Name: "from", Value: r.from}, {Name: "place", Value: r.place}, {Name: "messages", Value: int32(r.messages)}})
	return &wire.Message{Kind: wire.TypeTextMessage, Destination: cmp.Or(r.queue, recordQueue), Persistent: true, Priority: 4,
		CorrelationID: r.name, Properties: properties, Content: wire.AppendText(nil, []byte(r.ids))}, err
}

// namesOf returns the ids of messages, one a line.
func joinKeys(all []*wire.MessageDispatch) string {
	var ids strings.Builder
	for _, d := range all {
		ids.WriteString(messageKey(d))
		ids.WriteByte('\n')
	}
	return ids.String()
}

func readRecord(m *wire.Message) (*record, error) {
	r := &record{name: m.CorrelationID, id: m.MessageID}
	ids, err := wire.DecodeText(m.Content)
	if err != nil {
		return nil, fmt.Errorf("a record in %s: %w", Records, err)
	}
	r.ids = string(ids)
	properties, err := wire.DecodeMap(m.Properties)
	if err != nil {
		return nil, fmt.Errorf("a record in %s: %w", Records, err)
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

// records are those of the new broker. Nobody else reads them meanwhile.
type records struct {
	*consumer
	byName map[string]*record // by name
}

// openRecords reads what is there.
func openRecords(ctx context.Context, conn *connection) (*records, error) {
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: recordQueue, DispatchAsync: true})
	if err != nil {
		return nil, fmt.Errorf("read the queue %s of %s: %w", Records, conn, err)
	}
	rs := &records{r, map[string]*record{}}
	return rs, rs.refresh(ctx)
}

// refresh reads all that there is. A transaction of a killed command may still be on its way to the
// broker's disk: it is there when something that was sent later is.
func (rs *records) refresh(ctx context.Context) error {
	last := &record{name: newBatchName(), from: rs.conn.String()}
	m, err := last.message()
	if err == nil {
		err = rs.conn.Ask(ctx, rs.conn.assignID(m))
	}
	if err != nil {
		return err
	}
	return rs.deleteNew(ctx, last.name)
}

// pull takes the next record. It stays in its queue until it is forgotten.
func (rs *records) pull(ctx context.Context) (more bool, err error) {
	d, err := rs.any(ctx)
	if err != nil || d == nil {
		return false, err
	}
	r, err := readRecord(d.Message)
	if err == nil {
		rs.byName[r.name] = r
	}
	return true, err
}

// of returns the records of some places.
func (rs *records) filter(wanted func(place string) bool) (selected []*record) {
	for _, r := range rs.byName {
		if wanted(r.place) {
			selected = append(selected, r)
		}
	}
	return selected
}

// ids returns the messages of some places that have arrived though the old broker may still have them,
// and the records that say so.
func (rs *records) ids(wanted func(place string) bool) (arrived map[string]*record, selected []*record) {
	arrived, selected = map[string]*record{}, rs.filter(wanted)
	for _, r := range selected {
		for id := range strings.Lines(r.ids) {
			arrived[strings.TrimSuffix(id, "\n")] = r
		}
	}
	return arrived, selected
}

// end forgets the record of a batch that has just arrived.
func (rs *records) deleteNew(ctx context.Context, name string) error {
	for began := time.Now(); rs.byName[name] == nil; {
		more, err := rs.pull(ctx)
		if err == nil && !more {
			err = sleep(ctx, 10*time.Millisecond) // a broker may hand it out a little later
		}
		if err == nil && time.Since(began) > responseTimeout {
			err = fmt.Errorf("what was written to %s does not come: does somebody else read that queue?", Records)
		}
		if err != nil {
			return err
		}
	}
	return rs.delete(ctx, rs.byName[name])
}

// settle deletes those of some records that the old broker, or one of its messages, has told to be
// over. Others may belong to the interrupted move of another broker.
func (rs *records) deleteFinished(ctx context.Context, from *connection, selected []*record) error {
	return rs.delete(ctx, slices.DeleteFunc(selected, func(r *record) bool { return !r.matched && r.from != from.String() })...)
}

// forget deletes records.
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
