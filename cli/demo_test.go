package cli

import (
	"net"
	"slices"
	"strings"
	"testing"
)

// TestDemoLeavesOut takes the port of one protocol: the demo goes on without it, and says so.
func TestDemoSkipsPortInUse(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	var out strings.Builder
	d := &demo{base: ln.Addr().(*net.TCPAddr).Port - demoOpenWire, out: &lineWriter{w: &out}}
	if slices.ContainsFunc(d.availablePorts(), func(p demoPort) bool { return p.protocol == "OpenWire" }) {
		t.Error("OpenWire is offered on a port that is taken")
	}
	if want := "do not speak OpenWire: port " + ln.Addr().String() + " is taken"; !strings.Contains(out.String(), want) {
		t.Errorf("it says %q, want %q", out.String(), want)
	}
}
