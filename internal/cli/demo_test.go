package cli

import (
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/config"
)

// TestDemoSkipsPortInUse occupies the port of one protocol. The demo must print a notice and
// continue without that protocol.
func TestDemoSkipsPortInUse(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	var out strings.Builder
	d := &demo{base: ln.Addr().(*net.TCPAddr).Port - demoOpenWire, out: &lineWriter{w: &out}}
	if slices.ContainsFunc(d.availablePorts(), func(p demoPort) bool { return p.protocol == "OpenWire" }) {
		t.Error("OpenWire is offered on a port that is in use")
	}
	if want := "OpenWire is disabled in this demo: port " + ln.Addr().String() + " is in use"; !strings.Contains(out.String(), want) {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestDemoIgnoresSettingsOfARealNode(t *testing.T) {
	t.Setenv("QUORATE_CONFIG", "/real-node/activemq.xml")
	t.Setenv("ACTIVEMQ_CONF", "/real-node")
	var out strings.Builder
	d := &demo{bin: t.TempDir() + "/node", token: "t", out: &lineWriter{w: &out}}
	if err := os.WriteFile(d.bin, []byte("#!/bin/sh\necho $QUORATE_SECURITY_TOKEN $QUORATE_CONFIG $ACTIVEMQ_CONF\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := d.run(t.Context(), &demoNode{number: 1}); out.String() != "node1 | t\n" {
		t.Errorf("%v: %s", err, &out)
	}
}

func TestDemoFindsNoInstallation(t *testing.T) {
	t.Chdir("../..") // has conf/activemq.xml
	in, err := applyInstallation(&config.Sources{Environ: demoEnviron(t.TempDir()), Flags: map[string]string{"stomp": "127.0.0.1:0"}})
	if err != nil || in.unread != "" {
		t.Errorf("got %+v, %v", in, err)
	}
}
