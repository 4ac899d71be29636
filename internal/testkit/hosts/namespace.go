package hosts

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// On calls f in the network namespace of a host, so that a test client can run on that host. A
// socket stays in the namespace in which it was created. Goroutines started by f do not run in the
// namespace. net.Dial with a numeric address starts none and is safe to use. On does not prevent
// the host from being removed during the call.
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
		if unix.Gettid() == os.Getpid() { // the main thread never exits and represents the process in /proc, so use another thread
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
