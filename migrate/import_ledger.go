package migrate

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/amqstore/content"
	"github.com/quorate/quorate/openwire/wire"
)

// Ledger is the queue in which a broker keeps the keys of all imported messages. Unlike [Records] it is not
// emptied, because the old files still have the messages after applications have consumed them.
const Ledger = Records + ".Imported"

var ledgerQueue = &wire.Destination{Kind: wire.TypeQueue, Name: Ledger}

// The places of the records that list no keys.
const (
	runPlace      = "run"
	originPlace   = "origin" // precedes all records except those of runs, so its absence shows that records were removed
	replicaPlace  = "replica"
	journalsPlace = "journals"
)

// A ledger is the contents of the queue Ledger.
type ledger struct {
	// keys maps a key to the number of the last place in which this run saw it, shifted left by
	// one. The lowest bit is set if the broker has the key. One map serves both purposes to save
	// memory.
	keys      map[content.Key]uint32
	place     uint32
	hasOrigin bool // the record of originPlace was read
	replicas  []importedReplica
	journals  []importedJournals
}

// An importedReplica records the import of a LevelDB store.
type importedReplica struct {
	Dir      string           `json:"directory"`
	Lineage  *content.Lineage `json:"lineage"`
	Complete bool             `json:"complete"`
}

// readLedger sends a record to the queue Ledger and browses the queue up to that record. Reaching
// the record proves that the list is complete and includes the last transaction of a killed import.
func readLedger(ctx context.Context, conn *connection) (*ledger, error) {
	last := &record{name: newBatchName(), place: runPlace, queue: ledgerQueue}
	g := &ledger{keys: map[content.Key]uint32{}}
	err := (&writer{conn: conn}).write(ctx, nil, last)
	if err == nil {
		err = g.browse(ctx, conn, last.name)
	}
	if err == nil && !g.hasOrigin {
		err = (&writer{conn: conn}).write(ctx, nil, &record{name: newBatchName(), place: originPlace, queue: ledgerQueue})
	}
	if err != nil {
		return nil, fmt.Errorf("cannot determine which messages were imported before: queue %s: %w", Ledger, err)
	}
	return g, nil
}

// checkOrigin returns an error if the ledger has lost its origin record, which a consumer or a purge removes first.
func checkOrigin(ctx context.Context, conn *connection) error {
	n, err := conn.countSelected(ctx, ledgerQueue, "place = '"+originPlace+"'")
	if err == nil && n == 0 {
		err = fmt.Errorf("%w: a consumer or an operator has removed records from the queue %s during the import", ErrLedgerLost, Ledger)
	}
	return err
}

// ErrLedgerLost means that [Ledger] lost records during an import.
var ErrLedgerLost = errors.New("another run would import messages a second time")

func (g *ledger) browse(ctx context.Context, conn *connection, last string) error {
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: ledgerQueue, PrefetchSize: 20, Browser: true})
	if err != nil {
		return err
	}
	for {
		d, err := r.next(ctx)
		if err != nil {
			return err
		}
		if d.Message == nil {
			return fmt.Errorf("a record has disappeared: check that no consumer reads the queue")
		}
		rec, err := readRecord(d.Message)
		if err == nil && rec.name == last {
			return r.close(ctx)
		}
		if err == nil {
			err = g.load(rec)
		}
		if err == nil {
			err = conn.Send(r.newAck([]*wire.MessageDispatch{d}, nil), nil)
		}
		if err != nil {
			return err
		}
	}
}

func (g *ledger) load(r *record) error {
	if g.hasOrigin = g.hasOrigin || r.place == originPlace; !g.hasOrigin && r.place != runPlace {
		return errors.New("its oldest records have disappeared: check that no consumer reads the queue. " +
			"To import all messages again, including those that were imported before, delete the queue")
	}
	if r.place == journalsPlace {
		var store importedJournals
		if err := json.Unmarshal([]byte(r.ids), &store); err != nil {
			return fmt.Errorf("the record %s does not describe a store: %w", r.name, err)
		}
		g.journals = append(g.journals, store)
		return nil
	}
	if r.place == replicaPlace {
		var replica importedReplica
		if err := json.Unmarshal([]byte(r.ids), &replica); err != nil || replica.Lineage == nil {
			return fmt.Errorf("the record %s does not describe a replica", r.name)
		}
		g.replicas = append(g.replicas, replica)
		return nil
	}
	for text := range strings.FieldsSeq(r.ids) {
		b, err := base64.RawStdEncoding.DecodeString(text)
		if err != nil || len(b) != len(content.Key{}) {
			return fmt.Errorf("the record %s has the invalid key %.40q", r.name, text)
		}
		g.keys[content.Key(b)] = 1
	}
	return nil
}

func (g *ledger) has(key content.Key) bool { return g.keys[key]&1 == 1 }

func (g *ledger) beginPlace() { g.place++ }

// distinct returns a key that no earlier message of the current place has. A queue can hold one message twice.
func (g *ledger) distinct(key content.Key) (_ content.Key, repeated bool) {
	for g.keys[key]>>1 == g.place {
		key, repeated = content.NewKey("again", string(key[:])), true
	}
	g.keys[key] = g.place<<1 | g.keys[key]&1
	return key, repeated
}

// write sends messages and records keys in one transaction.
func (g *ledger) write(ctx context.Context, w *writer, place string, all []*wire.MessageDispatch, keys []content.Key) error {
	var text []byte
	for _, key := range keys {
		text = append(base64.RawStdEncoding.AppendEncode(text, key[:]), '\n')
	}
	if err := w.write(ctx, all, &record{name: newBatchName(), place: place, messages: len(all), ids: string(text), queue: ledgerQueue}); err != nil {
		return err
	}
	for _, key := range keys {
		g.keys[key] |= 1
	}
	return nil
}

// compareReplicas decides whether the current store is outdated. An older replica still has messages that were
// consumed later, and the ledger has no keys for them.
func (im *importer) compareReplicas() error {
	im.superseded = false
	own := im.store.Lineage
	if own == nil || im.options.Merge {
		return nil
	}
	var refusal error
	var older string
	for _, before := range im.ledger.replicas {
		switch relation := own.Relation(before.Lineage); {
		case relation == content.Different || own.End == before.Lineage.End:
		case own.End > before.Lineage.End:
			if relation == content.Same {
				older = before.Dir
			}
		case relation == content.Same && own.Diverges(before.Lineage):
			return fmt.Errorf("%s diverges from the longer replica %s, which was imported before: that replica never had some of these messages. "+
				"If this is the replica of the last master, pass --merge to add them", im.store.Dir, before.Dir)
		case relation == content.Same && before.Complete:
			im.superseded = true
			im.opt.warn("%s is older than the replica %s, which was imported before, so nothing is imported from it. "+
				"If that replica was the wrong one, --merge adds the messages that it did not have", im.store.Dir, before.Dir)
			return nil
		case relation == content.Same:
			refusal = fmt.Errorf("%s is older than the replica %s, whose import is incomplete: finish that import, "+
				"or pass --merge to add all messages of the older replica, including those that were consumed later", im.store.Dir, before.Dir)
		case im.store.Messages() > 0:
			refusal = fmt.Errorf("cannot determine whether %s is an outdated replica of %s, which was imported before: "+
				"pass --merge if it belongs to another broker", im.store.Dir, before.Dir)
		}
	}
	if older != "" && refusal == nil {
		im.opt.warn("%s is newer than the replica %s, which was imported before. That import may have brought messages that were already consumed", im.store.Dir, older)
	}
	return refusal
}

// recordReplica records that the import of a LevelDB store has begun, or that it is complete.
func (im *importer) recordReplica(ctx context.Context, finished bool) error {
	if im.store.Lineage == nil || im.superseded {
		return nil
	}
	replica := importedReplica{im.store.Dir, im.store.Lineage, finished && len(im.store.Damage) == 0}
	text, err := json.Marshal(replica)
	if err != nil {
		return err
	}
	return (&writer{conn: im.to}).write(ctx, nil, &record{name: newBatchName(), place: replicaPlace, ids: string(text), queue: ledgerQueue})
}
