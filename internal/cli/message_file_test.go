package cli

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/testkit/station"
)

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "messages.jsonl")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func numberedLines(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, `{"text":"%d"}`+"\n", i)
	}
	return b.String()
}

var location = regexp.MustCompile(`"(place|destination)":"[^"]*",`)

func TestExportEditAndSend(t *testing.T) {
	_, run := startMaster(t)
	run("message", "send", "a", "12,50\u202e", "--property", "region:int=1", "--property", "postcode=01234", "--property", "ns:rate:float=1.1")
	run("message", "send", "a", "--file", fileWith(t, numberedLines(api.MaxBatch+1)))
	if got := run("message", "export", "a", "--selector", "region = 1"); !strings.Contains(got, `{"region":1,"postcode":"01234","ns:rate":{"float":1.1}}`) || !strings.Contains(got, `\u202e`) {
		t.Errorf("got %s", got)
	}
	want := strings.Replace(run("message", "export", "a"), "12,50", "12.50", 1)
	for queue, file := range map[string]string{"lines": want, "array": strings.Replace(run("message", "list", "a", "--json", "--count", "0"), "12,50", "12.50", 1)} {
		if out := run("message", "send", queue, "--file", fileWith(t, file)); !strings.HasPrefix(out, "1002 sent to queue://"+queue+"\n") {
			t.Errorf("got %s", out)
		}
		if got := run("message", "export", queue); location.ReplaceAllString(got, "") != location.ReplaceAllString(want, "") {
			t.Errorf("%s: got %.500s\nwant %.500s", queue, got, want)
		}
	}
	if got := run("message", "export", "a", "--count", "2"); strings.Count(got, "\n") != 2 {
		t.Errorf("got %s", got)
	}
}

func TestFileWithABadLineSendsNothing(t *testing.T) {
	st, run := startMaster(t)
	file := fileWith(t, numberedLines(api.MaxBatch+1)+`{"expires":"2020-01-01T00:00:00Z"}`)
	_, stderr, code := quorate(t, "message", "send", "q", "--file", file)
	if code != 1 || !regexp.MustCompile(`line 1002: the message has expired .* --ttl; nothing was sent`).MatchString(stderr) || len(st.Changes()) > 0 {
		t.Errorf("status %d: %s", code, stderr)
	}
	if out := run("message", "send", "q", "--file", file, "--ttl", "1h"); !strings.HasPrefix(out, "1002 sent") {
		t.Errorf("got %s", out)
	}
}

func TestInputIsCheckedAgainstTheLimitsOfTheNode(t *testing.T) {
	const largest = 1 << 20
	memory := budget.New(limits.BaseMemory)
	memory.LimitMessages(largest)
	st := station.New(t, master.Config{Limits: master.Limits{Budget: memory}})
	srv := console.New(st, slog.New(slog.DiscardHandler))
	srv.Mount("/api/", web.Local(st.Model))
	t.Setenv("QUORATE_DATA", listen(t, srv))
	text := func(n int) string { return `"` + strings.Repeat("a", n) + `"` }
	for line, want := range map[string]string{
		`{"text":` + text(3*largest) + `}`:                                       "bytes of JSON",
		`{"text":` + text(largest+1) + `}`:                                       "the limit for one message is 1048576",
		`{"properties":{"a":` + text(300_000) + `}}`:                             "the limit for a persistent message",
		`{"persistent":false,"properties":{"a":` + text(600_000) + `}}`:          "move properties into the body",
		`{"body":{"list":[` + strings.Repeat("0,", model.MaxJSONValues) + `0]}}`: "JSON values",
	} {
		_, stderr, code := quorate(t, "message", "send", "q", "--file", fileWith(t, numberedLines(5)+line))
		if code != 1 || !regexp.MustCompile(`line 6: .*`+want+`.*nothing was sent`).MatchString(stderr) || len(st.Changes()) > 0 {
			t.Errorf("status %d: %.300s, want %q", code, stderr, want)
		}
	}
	must(t, "message", "send", "q", "--file", fileWith(t, `{"text":`+text(largest)+`}`))

	c, in := messageSendCommand(), strings.NewReader(text(3*largest))
	c.SetIn(in)
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	c.SetArgs([]string{"q"})
	if err := c.ExecuteContext(t.Context()); !strings.Contains(fmt.Sprint(err), "more than 1048576 bytes") || in.Len() < largest {
		t.Errorf("got %v, and %d bytes are unread", err, in.Len())
	}
}

func TestPipeWithABadLineCanBeResumed(t *testing.T) {
	_, run := startMaster(t)
	send := func(input string, args ...string) error {
		c := messageSendCommand()
		c.SetIn(strings.NewReader(input))
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		c.SetArgs(append(args, "q", "--file", "-"))
		return c.ExecuteContext(t.Context())
	}
	good := numberedLines(api.MaxBatch + 5)
	err := send(good + `{"txt":"last"}`)
	token := regexp.MustCompile(`line 1006: unknown field "txt"; the first 100\d messages were sent: .* --resume (\S+)$`).FindStringSubmatch(fmt.Sprint(err))
	if token == nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := send(good+`{"text":"last"}`, "--resume", token[1]); err != nil {
			t.Fatal(err)
		}
	}
	if n := strings.Count(run("message", "export", "q"), "\n"); n != api.MaxBatch+6 {
		t.Errorf("the queue has %d messages", n)
	}
}

func TestPropertyWithAWrongValue(t *testing.T) {
	startMaster(t)
	if _, stderr, code := quorate(t, "message", "send", "q", "x", "--property", "a:byte=300"); code != 2 || !strings.Contains(stderr, "outside the range") {
		t.Errorf("status %d: %s", code, stderr)
	}
}

func TestTapContinuesAfterAFailover(t *testing.T) {
	st, run := startMaster(t)
	var out bytes.Buffer
	notes, toNotes := io.Pipe()
	go func() {
		var err error
		if code := Main(t.Context(), []string{"queue", "tap", "q", "--json", "--count", "1", "--selector", "region = 1"}, &out, toNotes); code != 0 {
			err = exit(code)
		}
		toNotes.CloseWithError(err)
	}()
	lines := bufio.NewScanner(notes)
	await := func(want string) {
		t.Helper()
		if !lines.Scan() || !strings.Contains(lines.Text(), want) {
			t.Fatalf("got %q and %v, want %q", lines.Text(), lines.Err(), want)
		}
	}
	await("does not exist yet")
	st.Failover()
	await("has lost the master")
	await("continues on the master")
	run("message", "send", "q", "other")
	run("message", "send", "q", "mine", "--property", "region:int=1")
	await("printed: 1, skipped: 0")
	if want := run("message", "export", "q", "--selector", "region = 1"); lines.Scan() || location.ReplaceAllString(out.String(), "") != location.ReplaceAllString(want, "") {
		t.Errorf("got %s\nwant %s", &out, want)
	}
}
