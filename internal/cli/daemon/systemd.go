package daemon

import (
	"context"
	"net"
	"os"
	"sync"
	"time"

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
// waiting for other nodes therefore counts as started.
func NotifySystemd(state func(context.Context) (string, error)) (stop func()) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { reportChanges(ctx, socket, state) })
	return func() {
		cancel()
		wg.Wait()
		_ = notify(socket, "STOPPING=1")
	}
}

// reportChanges sends each change of the node's state to systemd's socket.
func reportChanges(ctx context.Context, socket string, state func(context.Context) (string, error)) {
	reported := ""
	interval := startingInterval
	for {
		if text, err := state(ctx); err == nil && text != reported {
			reported, interval = text, runningInterval
			if notify(socket, "READY=1\nSTATUS="+text) != nil {
				reported = "" // retry at the next poll
			}
		}
		if timing.Sleep(ctx, interval) != nil {
			return
		}
	}
}

// notify sends one sd_notify(3) message.
func notify(socket, message string) error {
	if socket[0] == '@' { // an abstract socket, which has no file
		socket = "\x00" + socket[1:]
	}
	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte(message))
	return err
}
