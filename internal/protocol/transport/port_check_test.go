package transport

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestTry checks that Try reports why a port cannot be opened, and accepts a free port.
func TestTry(t *testing.T) {
	ports, err := proc.Ports(2) // the kernel could give a closed ephemeral port to another process
	if err != nil {
		t.Fatal(err)
	}
	for i, host := range []string{"127.0.0.1", "0.0.0.0"} {
		bind := fmt.Sprintf("%s:%d", host, ports[i])
		l, err := net.Listen("tcp", bind)
		if err != nil {
			t.Fatal(err)
		}
		err = Try("openwire", bind)
		if want := fmt.Sprintf("process %d", os.Getpid()); err == nil || !strings.Contains(err.Error(), "connector openwire: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s is in use: got %v", bind, err)
		}
		l.Close()
		if err := Try("openwire", bind); err != nil {
			t.Errorf("%s is free: %v", bind, err)
		}
	}
	if err := Try("openwire", "192.0.2.1:61616"); err == nil || !strings.Contains(err.Error(), "is not an address of this machine") {
		t.Errorf("got %v", err)
	}
}
