package backup

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/lone"
)

func newKey(t *testing.T) ([]age.Identity, Options) {
	t.Helper()
	//lint:ignore SA1019 such keys must keep working
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return []age.Identity{key}, Options{Recipients: []string{key.Recipient().String()}}
}

// containsBody reports whether a file at or below path has a part of a message from lone.Host.Send.
func containsBody(t *testing.T, fs vfs.FS, path string) (found bool) {
	t.Helper()
	if names, err := fs.List(path); err == nil {
		for _, name := range names {
			found = found || containsBody(t, fs, fs.PathJoin(path, name))
		}
		return found
	}
	f, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Contains(data, bytes.Repeat([]byte("0"), 100))
}

func TestEncryptedBackup(t *testing.T) {
	h, fs := start(t, vfs.NewMem()), vfs.NewMem()
	r := open(t, fs)
	key, o := newKey(t)
	otherKey, other := newKey(t)
	h.Send(200)
	first := makeWith(t, r, h, o)
	h.Send(20)
	at, sum := h.Digest() // in the middle of a run of entries
	h.Send(20)
	if _, err := r.Grow(t.Context(), h, first.Copy, 0, Options{}); !errors.Is(err, errOtherKeys) {
		t.Errorf("Grow without the key: %v", err)
	}
	if _, err := r.Make(t.Context(), h, Options{}); err == nil || !strings.Contains(err.Error(), "--recipient") {
		t.Errorf("Make without the key: %v", err)
	}
	if made := makeWith(t, r, h, o); made.Linked == 0 || made.Gap || made.Holds.Messages != 240 {
		t.Errorf("with the same key: %+v", made)
	}
	if made := makeWith(t, r, h, other); made.Linked != 0 || !made.OtherKeys {
		t.Errorf("with another key: %+v", made)
	}
	h.Stop()
	if node, backup := containsBody(t, h.FS, lone.Dir), containsBody(t, fs, "/backup"); !node || backup {
		t.Errorf("bodies are readable on the node: %v, in the backup: %v", node, backup)
	}
	if err := checkAll(t.Context(), fs); err != nil {
		t.Error(err)
	}
	c := copies(t, fs, 3)[0]
	for want, keys := range map[string][]age.Identity{"specify --identity": nil, "does not fit": otherKey} {
		c.Identities = keys
		if err := c.Restore(t.Context(), fs, lone.Dir, at); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), o.Recipients[0]) {
			t.Errorf("got %v, want %q and the public key", err, want)
		}
	}
	c.Identities = key
	if err := errors.Join(c.Check(t.Context(), fs, io.Discard), c.Restore(t.Context(), fs, lone.Dir, at)); err != nil {
		t.Error(err)
	}
	if sumOf(t, c, fs, at) != sum {
		t.Error("the contents differ")
	}
}

// A crash can keep only the first entries of a run. The next run continues after them.
func TestInterruptedEncryptedRun(t *testing.T) {
	key, o := newKey(t)
	c := &Copy{Recipients: o.Recipients, Identities: key}
	var want, got []wal.Entry
	for i := range wal.Index(4) {
		want = append(want, wal.Entry{Index: i + 1, Term: 1, Data: []byte{byte(i)}})
	}
	first, err1 := c.encryptEntries(want[:3])
	second, err2 := c.encryptEntries(want[2:])
	read := c.decryptEntries(func(es []wal.Entry) error { got = append(got, es...); return nil })
	if err := errors.Join(err1, err2, read(first[:1]), read(first[1:2]), read(second)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v: %v", got, want, err)
	}
	if err := read(first[1:]); !errors.Is(err, ErrDamaged) {
		t.Errorf("a run without its first entry: %v", err)
	}
}
