package disk

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/quorate/quorate/internal/testkit/faultfs"
)

// Directories of any depth survive a power cut, even if an earlier MakeDir was killed at an
// arbitrary operation.
func TestMakeDir(t *testing.T) {
	for _, dir := range []string{"a", "a/b", "/a/b/c/d"} {
		for failAt := 0; ; failAt++ {
			mem, ops := vfs.NewCrashableMem(), 0
			faulty := errorfs.Wrap(mem, errorfs.InjectorFunc(func(errorfs.Op) error {
				if ops++; failAt > 0 && ops >= failAt {
					return errorfs.ErrInjected
				}
				return nil
			}))
			firstErr := MakeDir(faulty, dir, 0o755)
			if firstErr != nil {
				if err := MakeDir(mem, dir, 0o755); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := mem.CrashClone(vfs.CrashCloneCfg{}).Stat(dir); err != nil {
				t.Errorf("%s, killed at operation %d: %v", dir, failAt, err)
			}
			if failAt > 0 && firstErr == nil {
				break
			}
		}
	}
}

func TestMakeDirOnDisk(t *testing.T) {
	top := t.TempDir()
	dir := filepath.Join(top, "x", "y")
	for range 2 {
		if err := MakeDir(vfs.Default, dir, 0o750); err != nil {
			t.Fatal(err)
		}
	}
	if info, err := os.Stat(dir); err != nil || info.Mode() != os.ModeDir|0o750 {
		t.Fatal(info, err)
	}
	if err := os.WriteFile(filepath.Join(top, "f"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, in := range []string{"f", "f/z"} {
		if err := MakeDir(vfs.Default, filepath.Join(top, in), 0o750); !errors.Is(err, syscall.ENOTDIR) {
			t.Errorf("MakeDir(%s) with a file in the path: got %v, want ENOTDIR", in, err)
		}
	}
}

func TestDiskUsage(t *testing.T) {
	mem := vfs.NewMem()
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 7})
	for _, c := range []struct {
		err   error
		times int
		known bool
	}{{nil, 0, true}, {syscall.EINTR, 2, true}, {syscall.EINTR, 1000, false}, {syscall.EPERM, 1000, false}, {vfs.ErrUnsupported, 1000, false}} {
		disk := faultfs.Before(mem, errorfs.OpGetDiskUsage, func(string) error {
			if c.times--; c.times >= 0 {
				return c.err
			}
			return nil
		})
		if u, known := DiskUsage(disk, "d"); known != c.known || known && u.AvailBytes != 7 {
			t.Errorf("%v: %+v, %v", c.err, u, known)
		}
	}
}

// An existing directory may have a parent that this process is not allowed to read.
func TestUnreadableParent(t *testing.T) {
	mem := vfs.NewMem()
	if err := MakeDir(faultfs.Failing(mem, errorfs.OpOpenDir, "", syscall.EACCES), "a", 0o755); !errors.Is(err, os.ErrPermission) {
		t.Errorf("new directory: got %v, want a permission error", err)
	}
	if err := MakeDir(faultfs.Failing(mem, errorfs.OpOpenDir, "", syscall.EACCES), "a", 0o755); err != nil {
		t.Errorf("existing directory: %v", err)
	}
}

func TestMakePrivateDirRestrictsAnExistingDirectory(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(dir, 0o755), MakePrivateDir(vfs.Default, dir)); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o750 {
		t.Fatal(info, err)
	}
}
