package salvage

import (
	"slices"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/storage/store"
)

// The records of a migration or an import claim that messages have arrived. A salvage must not copy a record without them.

// distrustLedger removes the record of earlier imports from an incomplete list. With that record, the cluster would
// skip the missing messages when they are imported again from their source.
func distrustLedger(s *content.Store) {
	if i := slices.IndexFunc(s.Backlogs, func(b *content.Backlog) bool { return b.Queue == migrate.Ledger }); i >= 0 && len(s.Damage) > 0 {
		s.Backlogs = slices.Delete(s.Backlogs, i, i+1)
		s.Warn("the queue %s is left out, because messages may be missing: repeating an earlier import brings them back, and duplicates the others", migrate.Ledger)
	}
}

// distrustBatches removes the batch records of a migration from an incomplete list. With such a record, the resumed
// migration would delete the missing messages at its source. The records of staged jobs stay, because they prove no arrival.
func distrustBatches(s *content.Store) {
	if len(s.Damage) > 0 && dropRecords(s, migrate.Records, func(place string) bool { return place != "staged" }) {
		s.Warn("the batch records in %s are left out, because messages may be missing: resuming the migration moves its last batch again, which can create duplicates", migrate.Records)
	}
}

// distrustBranches removes the import records of prepared XA transactions, which the list omits. A repeated import can then supply them.
func distrustBranches(s *content.Store, prepared []store.Xid) {
	places := map[string]bool{}
	for _, x := range prepared {
		b := content.Branch{ID: wire.XATransactionID{FormatID: x.Format, GlobalTransactionID: x.Global, BranchQualifier: x.Branch}}
		places[b.String()] = true
	}
	if len(places) > 0 && dropRecords(s, migrate.Ledger, func(place string) bool { return places[place] }) {
		s.Warn("some prepared XA transactions came from an import: repeat that import to bring them back")
	}
}

// dropRecords removes the records of some places from a queue's list, and reports whether there were any. The place of an
// unreadable record is empty.
func dropRecords(s *content.Store, queue string, drop func(place string) bool) bool {
	i := slices.IndexFunc(s.Backlogs, func(b *content.Backlog) bool { return b.Queue == queue })
	if i < 0 {
		return false
	}
	b := s.Backlogs[i]
	before := len(b.Messages)
	b.Messages = slices.DeleteFunc(b.Messages, func(ref content.Ref) bool {
		var place string
		if m, err := s.Read(ref); err == nil {
			properties, _ := wire.DecodeMap(m.Properties)
			if k := slices.IndexFunc(properties, func(p wire.Property) bool { return p.Name == "place" }); k >= 0 {
				place, _ = properties[k].Value.(string)
			}
		}
		return drop(place)
	})
	return len(b.Messages) < before
}
