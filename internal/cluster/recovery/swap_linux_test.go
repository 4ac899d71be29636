package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// If the store directory is a mount point, the stores are swapped inside it. The swap completes
// even if it is interrupted between two files.
func TestRecoverInMountPoint(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mount("test", dir, "tmpfs", 0, ""); err != nil {
		t.Skipf("mounting is not allowed here: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	if !Disk.IsMountPoint(dir) {
		t.Skip("this kernel does not report mount points")
	}
	fresh := filepath.Join(dir, "store.new")
	for name, interrupt := range map[string]func(){
		"not at all": func() {
			if _, err := swap(Disk, dir); err != nil {
				t.Fatal(err)
			}
		},
		"while the old files are moved out": func() {
			write(t, fresh, "former/IDENTITY")
			_ = os.Remove(filepath.Join(dir, "IDENTITY"))
			if err := errors.Join(setPhase(Disk, fresh, phaseReady), setPhase(Disk, dir, phaseReady)); err != nil {
				t.Fatal(err)
			}
		},
		"while the new files are moved in": func() {
			write(t, fresh, "former/IDENTITY", "former/log/1", "former/store/2")
			_ = errors.Join(os.Remove(filepath.Join(dir, "IDENTITY")), os.RemoveAll(filepath.Join(dir, "log")), os.RemoveAll(filepath.Join(dir, "store")))
			if err := errors.Join(os.Rename(filepath.Join(fresh, "log"), filepath.Join(dir, "log")), setPhase(Disk, fresh, phaseReady), setPhase(Disk, dir, phaseEntering)); err != nil {
				t.Fatal(err)
			}
		},
	} {
		write(t, dir, "BALLAST", "IDENTITY", "log/1", "store/2")
		if _, err := copyStore(Disk, dir); err != nil {
			t.Fatal(err)
		}
		write(t, fresh, "RESCUE")
		interrupt()
		if _, err := resume(Disk, dir); err != nil {
			t.Errorf("interrupted %s: %v", name, err)
		}
		want := "RESCUE=RESCUE log/1=1 store/2=2 store.old/IDENTITY=IDENTITY store.old/log/1=1 store.old/store/2=2"
		if got := files(t, dir); got != want {
			t.Errorf("interrupted %s:\n got %s\nwant %s", name, got, want)
		}
		for _, name := range []string{"RESCUE", "log", "store", "store.old"} {
			if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestPrivateStoreStaysPrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "leveldb")
	write(t, dir, "log/1", "store/2")
	check(t, os.Chmod(dir, 0o700))
	_, err := copyStore(Disk, dir)
	check(t, err)
	_, err = swap(Disk, dir)
	check(t, err)
	info, err := os.Stat(dir)
	check(t, err)
	if info.Mode().Perm() != 0o700 {
		t.Errorf("the new store has the mode %v", info.Mode())
	}
}

func TestLinkedLogIsCopied(t *testing.T) {
	dir, volume := filepath.Join(t.TempDir(), "leveldb"), t.TempDir()
	write(t, dir, "store/2")
	write(t, volume, "1", "lost+found/3")
	check(t, os.Symlink(volume, filepath.Join(dir, "log")))
	_, err := copyStore(Disk, dir)
	check(t, err)
	_, err = swap(Disk, dir)
	check(t, err)
	if got := files(t, dir) + ", " + files(t, volume); got != "log/1=1 store/2=2, 1=1 lost+found/3=3" {
		t.Errorf("the new store and the old log have %s", got)
	}
}
