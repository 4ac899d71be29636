package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/migrate/amqstore"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/testkit/oldstore"
)

func TestImportReportsOnlyWhatItHasProved(t *testing.T) {
	data, _ := oldstore.Unpack(t, "leveldb-5.15.3-image")
	url := oldstore.Target(t, master.Config{})
	run := func(code int, text string, args ...string) string {
		t.Helper()
		out, errs, got := quorate(t, append([]string{"import", data, "--doubtful"}, args...)...)
		if got != code || !strings.Contains(out+errs, text) || code != 0 && strings.Contains(out, "is complete") {
			t.Fatalf("%v: status %d, want %d and %q\n%s%s", args, got, code, text, out, errs)
		}
		return out
	}
	report := func(code int, args ...string) (r importReport) {
		t.Helper()
		if err := json.Unmarshal([]byte(run(code, "", append(args, "--json", "--to", url)...)), &r); err != nil {
			t.Fatal(err)
		}
		return r
	}
	if out, errs, got := quorate(t, "import", data, "--dry-run"); got != 1 || !strings.Contains(out+errs, "4 messages are left out, because they were either consumed or skipped") {
		t.Errorf("without --doubtful: status %d\n%s%s", got, out, errs)
	}
	t.Log(run(0, "2 prepared XA transactions and 4 scheduled jobs", "--dry-run"))
	run(1, "needs a running broker", "--data", t.TempDir())

	log := filepath.Join(data, "leveldb", "0000000000000000.log")
	intact, err := os.ReadFile(log)
	if err == nil {
		err = os.WriteFile(log, []byte(strings.Replace(string(intact), "message 2 ", "massage 2 ", 1)), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Log(run(1, "damaged: "+log+", bytes ", "--dry-run"))
	run(1, "nothing was imported", "--to", url)
	salvaged := report(1, "--salvage")
	if salvaged.Complete || salvaged.Before != 0 || salvaged.Imported != salvaged.Messages || len(salvaged.Damage) != 1 {
		t.Errorf("--salvage: %+v", salvaged)
	}

	if err := os.WriteFile(log, intact, 0o644); err != nil {
		t.Fatal(err)
	}
	if r := report(0); !r.Complete || r.Imported != 1 || r.Before != salvaged.Imported {
		t.Errorf("an intact copy after --salvage: %+v", r)
	}
	t.Log(run(0, "the import is complete", "--to", url))
}

func TestImportOfAPossibleSlaveRunsAndFails(t *testing.T) {
	data, _ := oldstore.Unpack(t, "leveldb-5.15.3-image") // its index tracks deleted log files
	if err := os.WriteFile(filepath.Join(data, "leveldb", "nodeid.txt"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	out, _, code := quorate(t, "import", data, "--doubtful", "--json", "--to", oldstore.Target(t, master.Config{}))
	var r importReport
	if err := json.Unmarshal([]byte(out), &r); err != nil || code != 1 || r.Imported != r.Messages || !strings.Contains(out, "Name all replicas") {
		t.Errorf("status %d, %v\n%s", code, err, out)
	}
}

func TestSalvageDoesNotCallAnUnsearchedDirectoryDamaged(t *testing.T) {
	var out strings.Builder
	im := &storeImport{migration: &migration{from: &traffic{}, to: &traffic{}}}
	err := im.salvageFrom(t.Context(), &out, &content.Store{Format: "Quorate", Damage: []content.Damage{{File: "former-1", Reason: "not searched"}}}, 0)
	if err == nil || strings.Contains(out.String()+err.Error(), "damaged") {
		t.Errorf("%v\n%s", err, &out)
	}
}

func TestCommandsPointToImport(t *testing.T) {
	data, _ := oldstore.Unpack(t, "kahadb-6.1.8-stop")
	store := filepath.Join(data, "kahadb")
	before := oldstore.Fingerprint(t, data)
	for _, args := range [][]string{
		{"store", "verify", store}, {"store", "dump", store}, {"cluster", "recover", data}, {"cluster", "recover", store},
		{"restore", store, "--store", filepath.Join(t.TempDir(), "new")},
	} {
		if _, errs, code := quorate(t, args...); code != 1 || !strings.Contains(errs, "quorate import "+data) {
			t.Errorf("%v: status %d, %s", args, code, errs)
		}
	}
	if oldstore.Fingerprint(t, data) != before {
		t.Error("the old files have changed")
	}
}

func TestImportWarnsOfScheduledSendsInBranches(t *testing.T) {
	branches, scheduler := &content.Store{Branches: []*content.Branch{{}}}, &content.Store{Format: "scheduler"}
	for _, stores := range [][]*content.Store{{branches}, {scheduler}, {branches, scheduler}} {
		warnings := newImportReport(&amqstore.Source{Stores: stores}, time.Now()).Warnings
		if warned := strings.Contains(strings.Join(warnings, "\n"), "scheduled sends"); warned != (len(stores) == 2) {
			t.Errorf("%d stores give the warnings %q", len(stores), warnings)
		}
	}
}
