package migrate

import (
	"context"
	"encoding/base64"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// If ActiveMQ does not deliver the messages of an interrupted batch again, it has either removed or hidden them. The
// record of that batch cannot stay, because it blocks a rollback. It is therefore retired: its arrival keys move to the
// ledger. An import skips a message with such a key. A migration only flags the message, because the operator may have
// purged the first copy after a trial.

// arrivalPlace is the record.place of arrival keys in the ledger. It also starts their line in the record of a batch.
// That line is no message key.
const arrivalPlace = "arrivals"

// arrivalKey identifies a message of a subscription in ActiveMQ's deliveries and in its files. The key differs for a copy
// on another topic, for a reused id, and after a rollback has returned the message.
func arrivalKey(t content.Target, d *wire.MessageDispatch) content.Key {
	key := content.KeyOf(t, d.Message)
	return content.NewKey(arrivalPlace, string(key[:]), copyKey(d), checksum(d))
}

func arrivalLine(t content.Target, all []*wire.MessageDispatch) string {
	line := []byte(arrivalPlace)
	for _, d := range all {
		key := arrivalKey(t, d)
		line = base64.RawStdEncoding.AppendEncode(append(line, ' '), key[:])
	}
	return string(line) + "\n"
}

// arrivalKeys returns the encoded keys of the record's arrivalLine, or "" if it has none.
func (r *record) arrivalKeys() string {
	_, rest, _ := strings.Cut(r.ids, "\n"+arrivalPlace+" ")
	keys, _, _ := strings.Cut(rest, "\n")
	return keys
}

// hasArrived reports whether a retired record has listed the message.
func (g *ledger) hasArrived(t content.Target, d *wire.MessageDispatch) bool {
	return g.hasArrivals && t.Queue == "" && d.Message.MessageID != nil && g.has(arrivalKey(t, d))
}

// retire adds the arrival keys of records to the ledger, and then deletes the records.
func (m *mover) retire(ctx context.Context, selected []*record) (err error) {
	for _, r := range selected {
		kept := &record{name: newBatchName(), place: arrivalPlace, ids: r.arrivalKeys(), queue: ledgerQueue}
		if kept.ids == "" {
			continue
		}
		if m.imported == nil {
			if m.imported, err = readLedger(ctx, m.to); err != nil {
				return err
			}
		}
		if err := m.imported.load(kept); err != nil {
			return err
		}
		if err := (&writer{conn: m.to}).write(ctx, nil, kept); err != nil {
			return err
		}
	}
	return m.records.delete(ctx, selected...)
}
