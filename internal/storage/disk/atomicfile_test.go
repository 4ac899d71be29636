package disk

import (
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestReplace fails each file operation in turn and then cuts the power.
func TestReplace(t *testing.T) {
	order := []errorfs.OpKind{errorfs.OpCreate, errorfs.OpFileWrite, errorfs.OpFileSync, errorfs.OpRename, errorfs.OpOpenDir, errorfs.OpFileSync}
	for failAt := range len(order) + 1 {
		mem := vfs.NewCrashableMem()
		if err := ReplaceFile(mem, "/", "f", []byte("old"), vfs.WriteCategoryUnspecified); err != nil {
			t.Fatal(err)
		}
		var ops []errorfs.OpKind
		faulty := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if ops = append(ops, op.Kind); len(ops) == failAt+1 {
				return errorfs.ErrInjected
			}
			return nil
		}))
		err := ReplaceFile(faulty, "/", "f", []byte("new"), vfs.WriteCategoryUnspecified)

		wantOps, wantErr, want := order, error(nil), "new"
		if failAt < len(order) {
			wantOps, wantErr, want = order[:failAt+1], errorfs.ErrInjected, "old"
		}
		if !errors.Is(err, wantErr) || !slices.Equal(ops, wantOps) {
			t.Errorf("fault at operation %d: got %v after %v, want %v after %v", failAt, err, ops, wantErr, wantOps)
		}
		f, err := mem.CrashClone(vfs.CrashCloneCfg{}).Open("/f")
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(f)
		if err = errors.Join(err, f.Close()); err != nil || string(got) != want {
			t.Errorf("fault at operation %d: the file contains %q (%v), want %q", failAt, got, err, want)
		}
	}
}
