package model

import (
	"os"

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
	if dir, err := os.Open("/proc/self/fd"); err == nil {
		names, _ := dir.Readdirnames(-1) // after an error, count the names read so far
		p.OpenFiles = uint64(max(len(names)-1, 0))
		dir.Close()
	}
}
