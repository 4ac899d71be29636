package migrate_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/migrate"
	"github.com/quorate/quorate/internal/migrate/amqstore"
	"github.com/quorate/quorate/internal/testkit/oldstore"
)

func TestImportOfAnOlderBackup(t *testing.T) {
	t.Parallel()
	const name = "kahadb-5.15.3-kill"
	data, _ := oldstore.Unpack(t, name)
	last := filepath.Join(data, "kahadb", "db-22.log")
	journal, err := os.ReadFile(last)
	if err != nil {
		t.Fatal(err)
	}
	prefix := []byte("\x00\x00\x00\x1c\x02WRITE BATCH")
	clear(journal[bytes.LastIndex(journal[:bytes.LastIndex(journal, prefix)], prefix):])
	if err := os.WriteFile(last, journal, 0o644); err != nil {
		t.Fatal(err)
	}
	backup, err := amqstore.Open(t.Context(), []string{data}, amqstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer backup.Close()

	o, _, _ := openRecorded(t, name)
	mustImport(t, o)
	o.Stores = backup.Stores
	if _, err := migrate.Import(t.Context(), o); err == nil || !strings.Contains(err.Error(), "older copy") {
		t.Errorf("the backup is not refused: %v", err)
	}
	o.Merge = true
	mustImport(t, o)

	other, _, _ := openRecorded(t, "kahadb-6.1.8-stop")
	other.To = o.To
	for _, s := range other.Stores {
		s.Branches = nil // their XA ids equal those of the branches that are already prepared
	}
	mustImport(t, other) // the store of another broker
}
