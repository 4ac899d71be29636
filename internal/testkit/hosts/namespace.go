package hosts

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// On calls f where the network is that of a host, so a client of the test can
// live there: a socket stays on the host where it was made. That holds for what
// f does itself, not for goroutines that it starts; net.Dial to an address in
// numbers is good. Nothing stops the host's removal meanwhile.
func (h *Net) On(host int, f func() error) error {
	if host == Machine {
		return f()
	}
	h.mu.Lock()
	err := h.knownLocked(host)
	h.mu.Unlock()
	if err != nil {
		return err
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() { // the first thread never ends, and is what /proc shows: another one
			defer runtime.UnlockOSThread()
			done <- h.On(host, f)
			return
		}
		// The thread is never unlocked, so it ends with the goroutine.
		done <- h.enter(host, f)
	}()
	return <-done
}

func (h *Net) enter(host int, f func() error) error {
	ns, err := os.Open("/run/netns/" + h.subnet.host(host))
	if err != nil {
		return err
	}
	defer ns.Close()
	if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
		return os.NewSyscallError("setns", err)
	}
	return f()
}
