package openwire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestWireshark checks the encoder against an independent implementation. Wireshark's dissector
// supports the loose encoding and the fields of versions 3 to 9.
func TestWireshark(t *testing.T) {
	if _, err := exec.LookPath("tshark"); err != nil {
		t.Skip("no tshark: make suite NAME=compat installs it")
	}
	var file bytes.Buffer
	// Write the pcap file header for raw IP packets.
	for _, v := range []uint32{0xa1b2c3d4, 2<<16 | 4, 0, 0, 1 << 18, 101} {
		binary.Write(&file, binary.BigEndian, v)
	}
	port, commands := uint16(50000), 0
	for _, rec := range recordings(t) {
		if o := rec.agreed(t); o.Version < 3 || o.Version > 9 {
			continue
		}
		port++
		commands += capture(t, rec, port, &file)
	}
	name := filepath.Join(t.TempDir(), "sessions.pcap")
	if err := os.WriteFile(name, file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("tshark", "-n", "-r", name, "-T", "fields", "-e", "openwire.command", "-e", "_ws.malformed").Output()
	if err != nil {
		t.Fatalf("tshark: %v", err)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	if len(lines) != commands || commands < 100 {
		t.Errorf("%d commands, tshark saw %d", commands, len(lines))
	}
	for i, line := range lines {
		if command, malformed, _ := strings.Cut(line, "\t"); command == "" || malformed != "" {
			t.Errorf("packet %d: %q", i+1, line)
		}
	}
}

// capture appends a recording as packets, each with one command in the loose
// encoding, and returns their number.
func capture(t *testing.T, rec *recording, port uint16, file *bytes.Buffer) int {
	t.Helper()
	agreed := rec.agreed(t)
	loose := agreed
	loose.Tight, loose.SizePrefixDisabled = false, false
	var sent [2]uint32
	packets := 0
	for side := range byte(2) {
		r, e := NewReader(bytes.NewReader(rec.stream(side))), NewEncoder()
		for first := true; ; first = false {
			d, err := r.Read()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			if first {
				if d, err = loose.Info(); err != nil {
					t.Fatal(err)
				}
			}
			b, err := e.Append(nil, d)
			if err != nil {
				t.Fatal(err)
			}
			packet(file, port, side, sent, b)
			sent[side] += uint32(len(b))
			packets++
			if first {
				r.Use(agreed)
				e.Use(loose)
			}
		}
	}
	return packets
}

// packet appends a TCP segment from the client (side 0) or from the broker.
func packet(file *bytes.Buffer, port uint16, side byte, sent [2]uint32, payload []byte) {
	const header = 40
	ports := [2]uint16{port, 61616}
	b := make([]byte, header, header+len(payload))
	b[0], b[8], b[9] = 0x45, 64, 6
	binary.BigEndian.PutUint16(b[2:], uint16(header+len(payload)))
	copy(b[12:], []byte{10, 0, 0, 1 + side, 10, 0, 0, 2 - side})
	binary.BigEndian.PutUint16(b[20:], ports[side])
	binary.BigEndian.PutUint16(b[22:], ports[1-side])
	binary.BigEndian.PutUint32(b[24:], 1+sent[side])
	binary.BigEndian.PutUint32(b[28:], 1+sent[1-side])
	b[32], b[33], b[34] = 0x50, 0x18, 0xff // data offset, PSH and ACK, window
	b = append(b, payload...)
	for _, v := range []uint32{0, 0, uint32(len(b)), uint32(len(b))} {
		binary.Write(file, binary.BigEndian, v)
	}
	file.Write(b)
}
