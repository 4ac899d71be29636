package model

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// readSystem fills in the fields that only Linux provides.
func (p *Process) readSystem() {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) == nil {
		p.Load = float64(info.Loads[0]) / (1 << 16)
		unit := uint64(info.Unit)
		p.Memory, p.FreeMemory = uint64(info.Totalram)*unit, uint64(info.Freeram)*unit
		p.Swap, p.FreeSwap = uint64(info.Totalswap)*unit, uint64(info.Freeswap)*unit
	}
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil {
		p.MaxFiles = limit.Cur
	}
	if self, err := procfs.Self(); err == nil {
		open, _ := self.FileDescriptorsLen() // 0 if the number is unknown
		p.OpenFiles = uint64(open)
	}
}

// fileServer returns the host that has a directory, or "" if the directory is on a local file system.
func fileServer(dir string) string {
	mounts, _ := procfs.GetMounts()     // none without /proc
	dir, _ = filepath.EvalSymlinks(dir) // empty if it is missing
	return serverOf(dir, mounts)
}

func serverOf(dir string, mounts []*procfs.MountInfo) string {
	var own procfs.MountInfo
	for _, m := range mounts {
		if strings.HasPrefix(dir+"/", strings.TrimSuffix(m.MountPoint, "/")+"/") && len(m.MountPoint) >= len(own.MountPoint) {
			own = *m
		}
	}
	if !slices.Contains([]string{"nfs", "nfs4", "cifs", "smb3", "fuse.glusterfs"}, own.FSType) {
		return ""
	}
	host, _, _ := strings.Cut(strings.TrimPrefix(own.Source, "//"), "/") // host:/path or //host/share
	return strings.TrimSuffix(host, ":")
}
