package daemon

import (
	"context"
	"os"
	"sync"
	"time"

	systemd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/quorate/quorate/internal/base/timing"
)

// How often NotifySystemd polls the node's state.
const (
	startingInterval = 100 * time.Millisecond // until the node first responds
	runningInterval  = time.Second
)

// NotifySystemd reports the node's state to systemd until stop is called. It does nothing if
// systemd did not start this process. It periodically calls the function state for a one-line
// description, and declares the service ready as soon as a call succeeds. A node that is still
// waiting for other nodes therefore counts as started. The argument of stop says whether Reexec follows.
func NotifySystemd(state func(context.Context) (string, error)) (stop func(again bool)) {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return func(bool) {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { reportChanges(ctx, state) })
	return func(again bool) {
		cancel()
		wg.Wait()
		message := systemd.SdNotifyStopping
		if again { // systemd would kill a process that has announced its stop and keeps running
			message = "STATUS=restarting"
		}
		_, _ = systemd.SdNotify(false, message) // systemd also notices an exit
	}
}

// reportChanges sends each change of the node's state to systemd's socket.
func reportChanges(ctx context.Context, state func(context.Context) (string, error)) {
	reported := ""
	interval := startingInterval
	for {
		if text, err := state(ctx); err == nil && text != reported {
			reported, interval = text, runningInterval
			if _, err := systemd.SdNotify(false, systemd.SdNotifyReady+"\nSTATUS="+text); err != nil {
				reported = "" // retry at the next poll
			}
		}
		if timing.Sleep(ctx, interval) != nil {
			return
		}
	}
}
