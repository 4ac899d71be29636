package model

import (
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
