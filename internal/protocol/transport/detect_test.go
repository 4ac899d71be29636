package transport

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"
)

// prefixDialect returns a protocol whose clients start by sending name. Its handler replies with
// name and then echoes all input.
func prefixDialect(name string) Dialect {
	return Dialect{
		Begins: func(first []byte) (speaks, sure bool) {
			speaks = strings.HasPrefix(string(first), name)
			return speaks, speaks || !strings.HasPrefix(name, string(first))
		},
		Handler: func(_ context.Context, c net.Conn) {
			c.(interface{ Established() }).Established()
			if _, err := io.WriteString(c, name+":"); err != nil {
				return
			}
			_, _ = io.Copy(c, c)
		},
	}
}

func TestDetect(t *testing.T) {
	var log buffer
	s := serve(t, Config{Handler: Detect(time.Minute, prefixDialect("HELLO"), prefixDialect("HELP"), prefixDialect("MOIN")), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for _, c := range []struct {
		pieces []string
		want   string // empty if the connection must be closed
	}{
		{[]string{"HELLO you"}, "HELLO:HELLO you"},
		{[]string{"H", "E", "L", "P", "!"}, "HELP:HELP!"},
		{[]string{"MOIN", strings.Repeat("x", 1000)}, "MOIN:MOIN" + strings.Repeat("x", 1000)},
		{[]string{"HELL", "O"}, "HELLO:HELLO"},
		{[]string{"HELLA"}, ""},
		{[]string{"\x10\x1f"}, ""},
	} {
		conn := dial(t, s)
		for _, p := range c.pieces {
			if _, err := io.WriteString(conn, p); err != nil {
				t.Fatal(err)
			}
		}
		if c.want == "" {
			expectClosed(t, conn)
			continue
		}
		got := make([]byte, len(c.want))
		if _, err := io.ReadFull(conn, got); err != nil || string(got) != c.want {
			t.Errorf("%q: got reply %q, %v", c.pieces, got, err)
		}
	}
	log.Lock()
	defer log.Unlock()
	if text := log.String(); !strings.Contains(text, `no protocol on this port starts with \"HELLA\"`) {
		t.Errorf("the log lacks the reason: %s", text)
	}
}

// A client is disconnected if it sends too little in time, or too much without matching a protocol.
func TestDetectIsBounded(t *testing.T) {
	undecided := Dialect{Begins: func([]byte) (bool, bool) { return false, false }}
	s := serve(t, Config{Handler: Detect(50*time.Millisecond, undecided)})
	silent := dial(t, s)
	expectClosed(t, silent)
	s = serve(t, Config{Handler: Detect(time.Minute, undecided)})
	chatty := dial(t, s)
	if _, err := chatty.Write(make([]byte, maxDetectBytes)); err != nil {
		t.Fatal(err)
	}
	expectClosed(t, chatty)
}
