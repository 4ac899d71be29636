package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cli/amqtask"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/messagejson"
)

// TestTableEscapesControls prints a table with a destination name that contains control characters.
func TestTableEscapesControls(t *testing.T) {
	var b strings.Builder
	rows := [][]string{{"queue://a\nb\x1b[31m", "1"}, {"queue://ä", "2"}}
	if err := printTable(&b, []string{"NAME", "N"}, rows, nil); err != nil {
		t.Fatal(err)
	}
	want := "NAME                   N\n" + `queue://a\nb\x1b[31m   1` + "\nqueue://ä              2\n"
	if strings.ReplaceAll(b.String(), " ", "") != strings.ReplaceAll(want, " ", "") {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
}

// TestJSONEscapesControls checks that control characters that encoding/json leaves unescaped are
// escaped too.
func TestJSONEscapesControls(t *testing.T) {
	const name = "a\u009b2J\u202egpj.exe\x1b\n"
	var b strings.Builder
	if err := printJSON(&b, name); err != nil {
		t.Fatal(err)
	}
	if want := `"a\u009b2J\u202egpj.exe\u001b\n"` + "\n"; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
	if got := printable(name); got != `a\u009b2J\u202egpj.exe\x1b\n` {
		t.Errorf("in a table: %q", got)
	}
}

// TestBrowseEscapesControls browses a message whose property contains control characters.
func TestBrowseEscapesControls(t *testing.T) {
	var b strings.Builder
	env := taskEnv(&sockets{}, &b)
	env.API = func(_ context.Context, _ string, _ []string, _ url.Values, _, out any) error {
		if page, ok := out.(*api.Messages); ok {
			page.Items = []api.Message{{Properties: messagejson.Values{{Name: "a\x1b[2J", Value: "b\x1b[2J"}}}}
		}
		return nil
	}
	tasks := amqtask.Tasks()
	browse := tasks[slices.IndexFunc(tasks, func(task amqtask.Task) bool { return task.Name == "browse" })]
	opts, err := amqtask.Parse([]string{"q"})
	if err != nil {
		t.Fatal(err)
	}
	if err := browse.Run(t.Context(), env, opts); err != nil {
		t.Fatal(err)
	}
	if text := b.String(); !strings.Contains(text, `a\x1b[2J = b\x1b[2J`) {
		t.Errorf("got %q", text)
	}
}

// TestWatchSurvivesFailover checks that --watch keeps running while there is no master.
func TestWatchSurvivesFailover(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var out, problems strings.Builder
	c := &cobra.Command{}
	c.SetContext(ctx)
	c.SetOut(&out)
	c.SetErr(&problems)
	calls := 0
	err := (&listing{watch: time.Millisecond}).show(c, func(context.Context) (int, error) {
		switch calls++; calls {
		case 2:
			return 0, errors.New("no master is known")
		case 4:
			cancel()
		}
		return calls, nil
	}, func(out io.Writer, call int) error { _, err := fmt.Fprintln(out, call); return err })
	if err != nil || out.String() != "1\n3\n" || problems.String() != "no master is known\n" {
		t.Errorf("%q, %q, %v", out.String(), problems.String(), err)
	}
}
