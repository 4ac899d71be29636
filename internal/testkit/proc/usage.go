package proc

import (
	"bufio"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// PeakRSS returns the peak resident memory of the node's process in bytes, as reported by the
// kernel.
func (n *Node) PeakRSS() (int64, error) { return PeakRSS(n.Pid()) }

// PeakRSS returns the peak resident memory of a process in bytes.
func PeakRSS(pid int) (int64, error) {
	f, err := os.Open(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	s := bufio.NewScanner(f)
	for s.Scan() {
		if v, ok := strings.CutPrefix(s.Text(), "VmHWM:"); ok {
			var kb int64
			_, err := fmt.Sscan(v, &kb)
			return kb << 10, err
		}
	}
	return 0, fmt.Errorf("process %d has no VmHWM", pid)
}

// CPU returns the processor time that the node has used.
func (n *Node) CPU() (time.Duration, error) {
	p, err := procfs.NewProc(n.Pid())
	if err != nil {
		return 0, err
	}
	stat, err := p.Stat()
	return time.Duration(stat.CPUTime() * float64(time.Second)), err
}

// DiskUsage returns the disk space used by the node's data directory, in bytes.
func (n *Node) DiskUsage() (int64, error) { return DiskUsage(n.Dir) }

// reserveFile is the file with which a node reserves space for use when its disk is full.
const reserveFile = "BALLAST"

// DiskUsage returns the disk space used by a directory, in bytes. It counts hard-linked files once
// and excludes a node's reserved space and its history, which give way to messages. Files may be created and removed during the call.
func DiskUsage(dir string) (int64, error) {
	var sum int64
	seen := map[uint64]bool{}
	err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && d.Name() == disk.HistoryDir {
			return fs.SkipDir
		}
		if err != nil || d.IsDir() || d.Name() == reserveFile {
			return ignoreNotExist(err)
		}
		info, err := d.Info()
		if err != nil {
			return ignoreNotExist(err)
		}
		st, ok := info.Sys().(*syscall.Stat_t)
		if ok && !seen[st.Ino] {
			seen[st.Ino] = true
			sum += st.Blocks * 512
		}
		return nil
	})
	return sum, err
}

func ignoreNotExist(err error) error {
	if os.IsNotExist(err) {
		return nil
	}
	return err
}
