package defects

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"unsafe"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A disk is an ext4 file system on a loop device that can simulate a power loss, which discards all
// unflushed data.
type disk struct{ image, dir string }

// mount mounts the disk on its directory. After a power loss, this also recovers the file system.
func (d disk) mount() error { return run("mount", "-o", "loop", d.image, d.dir) }

// remount mounts a copy of the disk after a power loss. The original may still be held by a process
// of another test that has copied the mount namespace.
func (d disk) remount() error {
	after := disk{d.image + ".after", d.dir}
	return errors.Join(run("umount", d.dir), run("cp", "--sparse=always", d.image, after.image), after.mount())
}

func run(args ...string) error {
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", args, err, out)
	}
	return nil
}

// cut simulates a power loss. The kernel drops all unwritten data, including the file system's
// journal.
func (d disk) cut() error {
	f, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	const shutdown, withoutLog = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	flags := uint32(withoutLog)
	_, _, no := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), shutdown, uintptr(unsafe.Pointer(&flags)))
	if no != 0 {
		err = no
	}
	return errors.Join(err, f.Close())
}

// disk mounts a new disk on a node's data directory, or skips the scenario if that is not
// permitted.
func (s *fixture) disk(n *proc.Node) disk {
	s.Helper()
	d := disk{filepath.Join(s.TempDir(), "disk"), n.Dir}
	err := os.WriteFile(d.image, nil, 0o600)
	if err == nil {
		err = os.Truncate(d.image, 256*mib)
	}
	s.must(err)
	if err := errors.Join(run("mkfs.ext4", "-q", d.image), d.mount()); err != nil {
		s.Skipf("this scenario needs loop devices, which this machine does not allow: %v", err)
	}
	s.Cleanup(func() {
		_ = n.Kill() // the process may have exited
		if err := run("umount", d.dir); err != nil {
			s.Error(err)
		}
	})
	return d
}

// Defect 7: up to version 5.10, nothing was flushed before a message was confirmed, and the
// master's own copy was never flushed by default. In this scenario all three nodes lose power right
// after the last confirmation. It fails if a receipt is sent before the log, or the directory entry
// of a new file, is flushed.
func confirmedIsFlushed(s *fixture) {
	c := proc.New(s.T, proc.Setup{Nodes: 3, LongTimeouts: true})
	var disks []disk
	for _, n := range c.Nodes {
		disks = append(disks, s.disk(n))
	}
	m := s.waitHealthy(c)
	s.connect(m).sendBatch("/queue/07", numbered(500)...)
	canary := filepath.Join(m.Dir, "canary")
	s.must(os.WriteFile(canary, []byte("not flushed"), 0o600))
	for _, d := range disks {
		s.must(d.cut())
	}
	s.kill(c.Nodes...)
	for _, d := range disks {
		s.must(d.remount())
	}
	if b, _ := os.ReadFile(canary); len(b) > 0 {
		s.Errorf("%q survived: the power was not cut", b)
	}
	s.wantContents(s.waitHealthy(c), "/queue/07", numbered(500)...)
}
