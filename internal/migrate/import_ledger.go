package migrate

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// Ledger is the queue in which a broker keeps the keys of all imported messages. Unlike [Records],
// it is never emptied, because ActiveMQ's files still contain the messages after applications have
// consumed them, and could be imported again.
const Ledger = Records + ".Imported"

var ledgerQueue = &wire.Destination{Kind: wire.TypeQueue, Name: Ledger}

// The values of record.place in the ledger records that list no message keys.
const (
	runPlace      = "run"
	originPlace   = "origin" // written before all other records except run records, so its absence shows that records were removed
	replicaPlace  = "replica"
	journalsPlace = "journals"
)

// jobsPlace is the record.place of imported scheduled messages. Brokers store this text.
const jobsPlace = "scheduled messages"

// A ledger holds the contents of the queue [Ledger] in memory.
type ledger struct {
	// keys holds two facts for each key, in one map to save memory. The lowest bit is set if the
	// broker's ledger has the key. The other bits are the number of the last place (queue,
	// subscription or XA branch) in which this run saw the key.
	keys        map[content.Key]uint32
	place       uint32
	inBranches  map[content.Key]int  // how often the earlier XA branches of the current store have acknowledged each key
	staged      map[content.Key]bool // the keys that an earlier run has written before it scheduled their staged jobs
	hasOrigin   bool                 // the origin record has been read or written
	hadJobs     bool                 // an earlier run has imported scheduled messages
	hasArrivals bool                 // some keys are arrival keys
	replicas    []importedReplica
	journals    []importedJournals
}

// An importedReplica records the import of a LevelDB store.
type importedReplica struct {
	Dir      string           `json:"directory"`
	Lineage  *content.Lineage `json:"lineage"`
	Complete bool             `json:"complete"`
}

// readLedger reads the queue [Ledger]. It first sends a marker record, and then browses the queue
// up to that marker. Reaching the marker proves that all records were read, including those from
// the last transaction of a killed import.
func readLedger(ctx context.Context, conn *connection) (*ledger, error) {
	last := &record{name: newBatchName(), place: runPlace, queue: ledgerQueue}
	g := &ledger{keys: map[content.Key]uint32{}, staged: map[content.Key]bool{}}
	err := (&writer{conn: conn}).write(ctx, nil, last)
	if err == nil {
		err = g.browse(ctx, conn, last.name)
	}
	if err == nil && !g.hasOrigin {
		g.hasOrigin = true
		err = (&writer{conn: conn}).write(ctx, nil, &record{name: newBatchName(), place: originPlace, queue: ledgerQueue})
	}
	if err != nil {
		return nil, fmt.Errorf("cannot determine which messages were imported before: queue %s: %w", Ledger, err)
	}
	return g, nil
}

// checkOrigin returns an error if the ledger has lost its origin record. That record is older than
// all keys, so a consumer or a purge removes it before any key.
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
	r, err := conn.subscribe(ctx, &wire.ConsumerInfo{Destination: ledgerQueue, Selector: onlyRecords, PrefetchSize: 20, Browser: true})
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
			"To import all messages again, including those that were imported before, delete the queue with --force")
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
		if r.place == stagedPlace {
			g.staged[content.Key(b)] = true
		}
		g.hasArrivals = g.hasArrivals || r.place == arrivalPlace
		g.hadJobs = g.hadJobs || r.place == jobsPlace || r.place == stagedPlace
	}
	return nil
}

func (g *ledger) has(key content.Key) bool { return g.keys[key]&1 == 1 }

func (g *ledger) beginPlace() { g.place++ }

// distinct returns key, or a key derived from it if an earlier message of the current queue or
// subscription had the same key. A derived key is needed because a queue can hold the same message
// twice. The messages that XA branches have acknowledged come first.
func (g *ledger) distinct(key content.Key) (_ content.Key, repeated bool) {
	for earlier := g.inBranches[key]; earlier > 0 || g.keys[key]>>1 == g.place; earlier-- {
		key, repeated = content.NewKey("again", string(key[:])), true
	}
	g.keys[key] = g.place<<1 | g.keys[key]&1
	return key, repeated
}

// write sends messages to the broker and adds keys to the ledger, in one transaction.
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

// compareReplicas checks whether the current store is older than a replica that was already
// imported. If so, it sets im.superseded or returns an error. An older replica still contains
// messages that were consumed later, and the ledger has no keys that would keep them from being
// imported.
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
			im.opt.warn("%s is older than the replica %s, which was imported before, so nothing is imported from it. If the wrong replica was imported, pass --merge to add the messages that only the older replica has", im.store.Dir, before.Dir)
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
	replica := importedReplica{im.store.Dir, im.store.Lineage, finished && len(im.store.Damage)+len(im.store.Unproven) == 0}
	text, err := json.Marshal(replica)
	if err != nil {
		return err
	}
	return (&writer{conn: im.to}).write(ctx, nil, &record{name: newBatchName(), place: replicaPlace, ids: string(text), queue: ledgerQueue})
}
