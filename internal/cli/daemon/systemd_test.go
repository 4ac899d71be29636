//go:build unix

package daemon

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"testing"
	"time"
)

func TestNotifySystemd(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	expect := func(want string) {
		t.Helper()
		if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		buf := make([]byte, 100)
		if n, _, err := conn.ReadFrom(buf); err != nil || string(buf[:n]) != want {
			t.Errorf("got %q, %v; want %q", buf[:n], err, want)
		}
	}
	polls := 0
	stop := NotifySystemd(func(context.Context) (string, error) {
		if polls++; polls == 1 {
			return "starting", errors.New("the node does not respond yet")
		}
		return "master", nil
	})
	expect("READY=1\nSTATUS=master")
	stop(false)
	expect("STOPPING=1")

	stop = NotifySystemd(func(context.Context) (string, error) { return "slave", nil })
	expect("READY=1\nSTATUS=slave")
	stop(true)
	expect("STATUS=restarting")
}
