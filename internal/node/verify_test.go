package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A privateLog applies a batch to one store only, as a faulty node would.
type privateLog struct {
	storeLog
	store *store.Store
}

func (l privateLog) Propose(batch []byte, _ bool, done store.Completion) {
	index, term, _ := l.store.Applied()
	result := l.store.Apply(index, term, 0, batch)
	l.store.Settle(index, term, nil)
	done.Finish(result, nil)
}

func TestVerify(t *testing.T) {
	t.Parallel()
	all := startEdges(t, nil, "master", "master", "master")
	verify := func(from *edgeMember, want console.VerificationResult) string {
		var v console.Verification
		if err := from.admin.Ask(t.Context(), http.MethodPost, "/api/v1/cluster/verify", nil, &v); err != nil || v.Result != want {
			t.Errorf("got %+v, want %s: %v", v, want, err)
		}
		return v.String()
	}
	producer, verified := all[0].dial("stomp"), make(chan bool, 1)
	go func() {
		for _, m := range all {
			verify(m, console.ReplicasEqual)
		}
		verified <- true
	}()
	for len(verified) == 0 {
		producer.send("/queue/a", "sent during a verification")
	}
	before := all[0].Status().Position
	if v, err := all[0].verify(t.Context(), true); err != nil || v.Result != console.ReplicasEqual || all[0].Status().Position != before {
		t.Fatalf("an idle cluster at position %d: %+v, %v", before, v, err)
	}

	if err := os.WriteFile(filepath.Join(all[2].cfg.Store.Dir, "PEERS"), []byte("garbage"), 0o600); err != nil {
		t.Fatal(err)
	}
	if text := verify(all[1], console.ReplicasUnverified); !strings.Contains(text, all[2].name+": a file is damaged") {
		t.Error(text)
	}

	var b store.Batch
	b.CreateQueue(store.KindQueue, "only here", nil)
	all[2].store.ProposeTo(privateLog{store: all[2].store}, &b, func(store.Result, error) {})
	difference := verify(all[1], console.ReplicasDiffer)

	all[2].repair.aside.Store(true)
	if _, err := all[2].Copies().Begin(t.Context()); err == nil || !strings.Contains(err.Error(), "lacks data") {
		t.Errorf("backup of a node without its state: %v", err)
	}

	all[2].Stop()
	<-all[2].Done()
	verify(all[0], console.ReplicasUnverified)
	for _, m := range all[:2] {
		m.loadCheckResults() // as after a restart
		if st := m.Status(); !slices.Contains(st.Notes, difference) || st.Integrity.Attempt == nil || st.Integrity.Scrubbed.IsZero() {
			t.Errorf("%s: %+v, %q", m.name, st.Integrity, st.Notes)
		}
	}
}

// The store may replace a damaged table while the checkpoint still has it, so that no scrub finds it.
func TestDamagedCheckpointNamesTheRemedy(t *testing.T) {
	t.Parallel()
	n := runNode(t, World{}, config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": freeAddresses(t, 1)[0], "console": "off"}})
	n.awaitReady()
	body, dir := blockBody(0), filepath.Join(t.TempDir(), "checkpoint")
	n.client().send("/queue/a", body)
	if err := n.store.CheckpointAt(t.Context(), dir, func(applied wal.Index) (wal.Index, error) { return applied, nil }); err != nil {
		t.Fatal(err)
	}
	paths, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if at := bytes.Index(data, []byte(body[100:120])); at >= 0 {
			data[at] ^= 1
			err = errors.Join(os.Remove(path), os.WriteFile(path, data, 0o600)) // the store keeps its link
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	const want = "a file is damaged, and the node repairs it: run 'quorate cluster verify' again"
	if _, err := n.hashCheckpoint(t.Context(), dir, requestedRate); err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestVerificationDue(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	at := func(hours time.Duration) time.Time { return start.Add(hours * time.Hour) }
	for _, c := range []struct {
		last, attempt *console.Verification
		now           time.Duration
		want          bool
	}{
		{now: 23},
		{now: 24, want: true},
		{last: &console.Verification{Time: at(10)}, now: 33},
		{last: &console.Verification{Time: at(10)}, attempt: &console.Verification{Time: at(34)}, now: 35, want: true},
		{last: &console.Verification{Time: at(9000)}, now: 1, want: true},
	} {
		if verificationDue(console.Integrity{Since: start, Verification: c.last, Attempt: c.attempt}, at(c.now)) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

// No response makes a member count as equal unless it has the same digest.
func FuzzVerifyResponse(f *testing.F) {
	for _, seed := range []string{`{}`, `{"digest":"aa"}`, `{"digest":"bb"}`, `{"digest":"aa","problem":"damaged"}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var m verifyMessage
		if json.NewDecoder(bytes.NewReader(data)).Decode(&m) != nil {
			return
		}
		v := conclude([]*verifiedMember{{Digest: "aa"}, {Digest: m.Digest, Problem: m.Problem}}, 2)
		if (v.Result == console.ReplicasEqual) != (m.Digest == "aa" && m.Problem == "") {
			t.Error(&v)
		}
	})
}
