package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/amqstore/content"
)

// An importedJournals is the ledger record of an imported KahaDB, mKahaDB or scheduler store.
type importedJournals struct {
	Dir      string             `json:"directory"`
	Journals []*content.Lineage `json:"journals"`
}

// olderThan reports whether any journal of own is a shorter copy of a journal of other.
func (own importedJournals) olderThan(other importedJournals) bool {
	return slices.ContainsFunc(own.Journals, func(a *content.Lineage) bool {
		return slices.ContainsFunc(other.Journals, func(b *content.Lineage) bool {
			return b != nil && a.End < b.End && a.Relation(b) == content.Same
		})
	})
}

// checkBackup refuses the current store if it is an older copy of a store that was imported before
// or is part of this import. An older copy contains messages that were consumed later, and the
// ledger has no keys that would keep them from being imported. If the store is accepted,
// checkBackup records its journals in the ledger.
func (im *importer) checkBackup(ctx context.Context) error {
	own := importedJournals{im.store.Dir, im.store.Journals}
	if len(own.Journals) == 0 {
		return nil
	}
	others := slices.Clone(im.ledger.journals)
	for _, s := range im.options.Stores {
		if s != im.store {
			others = append(others, importedJournals{s.Dir, s.Journals})
		}
	}
	if i := slices.IndexFunc(others, own.olderThan); i >= 0 && !im.options.Merge {
		return fmt.Errorf("%s is an older copy of %s, which was imported before or is part of this import: "+
			"leave it out, or pass --merge to add its messages, including those that were consumed later", own.Dir, others[i].Dir)
	}
	text, err := json.Marshal(own)
	if err != nil {
		return err
	}
	return (&writer{conn: im.to}).write(ctx, nil, &record{name: newBatchName(), place: journalsPlace, ids: string(text), queue: ledgerQueue})
}
