package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// An importedJournals is the ledger record of an imported KahaDB, mKahaDB or scheduler store.
type importedJournals struct {
	Dir      string             `json:"directory"`
	Format   string             `json:"format,omitempty"` // a stored record may lack it
	Journals []*content.Lineage `json:"journals"`
}

func journalsOf(s *content.Store) importedJournals {
	return importedJournals{s.Dir, s.Format, s.Journals}
}

// anyPair reports whether match is true for a journal of own and a journal of other.
func (own importedJournals) anyPair(other importedJournals, match func(a, b *content.Lineage) bool) bool {
	return slices.ContainsFunc(own.Journals, func(a *content.Lineage) bool {
		return slices.ContainsFunc(other.Journals, func(b *content.Lineage) bool { return a != nil && b != nil && match(a, b) })
	})
}

// related reports whether own and other are certainly copies of one store.
func (own importedJournals) related(other importedJournals) bool {
	return own.anyPair(other, func(a, b *content.Lineage) bool { return a.Relation(b) == content.Same })
}

// olderThan reports whether any journal of own is a shorter copy of a journal of other.
func (own importedJournals) olderThan(other importedJournals) bool {
	return own.anyPair(other, func(a, b *content.Lineage) bool { return a.End < b.End && a.Relation(b) == content.Same })
}

// mayPrecede reports whether other may be a later state of own in which all files of a journal have
// been replaced.
func (own importedJournals) mayPrecede(other importedJournals) bool {
	return (other.Format == own.Format || other.Format == "") && !own.related(other) &&
		own.anyPair(other, func(a, b *content.Lineage) bool { return a.End < b.End && a.Relation(b) == content.Unknown })
}

// checkBackup refuses the current store if it is an older copy of a store that was imported before
// or is part of this import. An older copy contains messages that were consumed later, and the
// ledger has no keys that would keep them from being imported. If the store is accepted,
// checkBackup records its journals in the ledger.
func (im *importer) checkBackup(ctx context.Context) error {
	own := journalsOf(im.store)
	if len(own.Journals) == 0 {
		return nil
	}
	others := slices.Clone(im.ledger.journals)
	for _, s := range im.options.Stores {
		if s != im.store {
			others = append(others, journalsOf(s))
		}
	}
	if i := slices.IndexFunc(others, own.olderThan); i >= 0 && !im.options.Merge {
		return fmt.Errorf("%s is an older copy of %s, which was imported before or is part of this import: "+
			"leave it out, or pass --merge to add its messages, including those that were consumed later", own.Dir, others[i].Dir)
	}
	if len(im.store.Jobs) > 0 { // each machine of a cluster has a scheduler of its own, so they are imported together
		others = slices.DeleteFunc(others, func(o importedJournals) bool {
			return slices.ContainsFunc(im.options.Stores, func(s *content.Store) bool { return s != im.store && s.Dir == o.Dir })
		})
	}
	accepted := im.options.Merge || im.store.Messages() == 0 || slices.ContainsFunc(im.ledger.journals, own.related)
	if i := slices.IndexFunc(others, own.mayPrecede); i >= 0 && !accepted {
		return fmt.Errorf("%s may be an older copy of %s, which was imported before or is part of this import, and would then bring back consumed messages: "+
			"pass --merge if it belongs to another broker", own.Dir, others[i].Dir)
	}
	text, err := json.Marshal(own)
	if err != nil {
		return err
	}
	return (&writer{conn: im.to}).write(ctx, nil, &record{name: newBatchName(), place: journalsPlace, ids: string(text), queue: ledgerQueue})
}
