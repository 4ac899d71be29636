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

// word is a dialect whose clients begin with a word. Its handler answers with its name
// and everything that the client sent.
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
		want   string // nothing: the connection is closed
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
			t.Errorf("%q is answered by %q, %v", c.pieces, got, err)
		}
	}
	log.Lock()
	defer log.Unlock()
	if text := log.String(); !strings.Contains(text, `no protocol of this port begins with \"HELLA\"`) {
		t.Errorf("the log does not tell: %s", text)
	}
}

// A client that says too little, or much that nobody understands, is let go.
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
