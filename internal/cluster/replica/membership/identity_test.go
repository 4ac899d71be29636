package membership

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// After a power cut at any point in Save, the file is either the old or the new one. After Save has
// returned, it is the new one.
func TestIdentitySurvivesPowerCuts(t *testing.T) {
	old := Identity{Cluster: [16]byte{1}, ID: 7, MemberName: "h1:1", Incarnation: 4}
	raised := old
	raised.Incarnation++
	saved := false
	for n := int32(0); !saved; n++ {
		mem := vfs.NewCrashableMem()
		if err := errors.Join(mem.MkdirAll("d", 0o755), old.Save(mem, "d")); err != nil {
			t.Fatal(err)
		}
		root, err := mem.OpenDir("")
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(root.Sync(), root.Close()); err != nil {
			t.Fatal(err)
		}
		err = raised.Save(errorfs.Wrap(mem, errorfs.ErrInjected.If(errorfs.OnIndex(n))), "d")
		saved = err == nil
		got, err := LoadIdentity(mem.CrashClone(vfs.CrashCloneCfg{}), "d")
		if err != nil || got != raised && (saved || got != old) {
			t.Fatalf("operation %d, saved %v: %+v, %v", n, saved, got, err)
		}
		if n > 100 {
			t.Fatal("Save never succeeds")
		}
	}
}

// A damaged file must not look like a missing file, or the caller would create a new identity.
func TestDamagedIdentity(t *testing.T) {
	good := Identity{Cluster: [16]byte{1}, ID: 7, MemberName: "h1:1", Incarnation: 4}.encode()
	for i := range len(good) + 1 {
		bad := append([]byte(nil), good[:i]...)
		if i == len(good) {
			bad[9] ^= 1
		}
		mem := vfs.NewMem()
		f, err := mem.Create(identityFile, "test")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write(bad); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := LoadIdentity(mem, ""); !errors.Is(err, ErrIdentity) || errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("%d bytes of %d: %v", i, len(good), err)
		}
	}
}

func TestCheck(t *testing.T) {
	for name, damage := range map[string]func(*Table){
		"no cluster":       func(t *Table) { t.Cluster = [16]byte{} },
		"member missing":   func(t *Table) { t.Members = t.Members[:2] },
		"no identity":      func(t *Table) { t.Members[0].ID = 0 },
		"identity twice":   func(t *Table) { t.Members[0].ID = 2 },
		"no name":          func(t *Table) { t.Members[0].Name = "" },
		"name twice":       func(t *Table) { t.Members[0].Name = "h2:1" },
		"learner is voter": func(t *Table) { t.Members[0].Learner = 2 },
		"learner twice":    func(t *Table) { t.Members[0].Learner, t.Members[1].Learner = 9, 9 },
	} {
		tb := table(3)
		damage(tb)
		if _, err := Decode(tb.Append(nil)); !errors.Is(err, ErrTable) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A version 1 identity file does not list the node's earlier incarnations. Peers may have seen any
// of them, and must still recognize the node.
func TestIdentityOfVersion1(t *testing.T) {
	b := append([]byte(identityMagic), 1)
	b = append(b, make([]byte, 16)...)
	b = appendText(append(b, 7, 4), "h1:1") // identity and incarnation
	i, err := decodeIdentity(binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)))
	if err != nil {
		t.Fatal(err)
	}
	if got := i.Before[len(i.Before)-4:]; i.ID != 7 || i.Incarnation != 4 || !slices.Equal(got, []uint64{0, 1, 2, 3}) {
		t.Errorf("%+v", i)
	}
}
