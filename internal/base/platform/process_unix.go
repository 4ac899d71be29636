//go:build unix

package platform

import (
	"errors"
	"math"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Signal sends a signal to a process. The error is syscall.ESRCH if the process does not exist.
// Signal 0 sends nothing and only checks whether the process exists.
func Signal(pid int, sig syscall.Signal) error { return syscall.Kill(pid, sig) }

// Detached returns the attributes of a child that outlives its parent and the terminal.
func Detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// Reexec replaces this process by a program, with the same arguments, environment and output.
// It returns only on an error.
func Reexec(program string) error { return syscall.Exec(program, os.Args, os.Environ()) }

// SetUser changes the user and the groups of this process.
func SetUser(uid, gid int, groups []int) error {
	return errors.Join(syscall.Setgroups(groups), syscall.Setgid(gid), syscall.Setuid(uid))
}

// CPUTime returns the user and system time of this process, or 0 if it is unknown.
func CPUTime() time.Duration {
	var used unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &used) != nil {
		return 0
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// MaxOpenFiles returns how many files this process may open. The Go runtime has
// raised the soft limit to the hard one.
func MaxOpenFiles() int {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil || l.Cur > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(l.Cur)
}
