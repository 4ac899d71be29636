package cli

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/storage/disk"
)

// eachCommand calls f with every command and the words that name it.
func eachCommand(c *cobra.Command, f func(c *cobra.Command, words []string)) {
	for _, sub := range c.Commands() {
		f(sub, strings.Fields(sub.CommandPath())[1:])
		eachCommand(sub, f)
	}
}

func runHere(t *testing.T, args ...string) (output string, code int) {
	var out strings.Builder
	code = Main(t.Context(), args, &out, &out)
	return out.String(), code
}

func TestUsageErrorsExitWith2(t *testing.T) {
	t.Setenv("QUORATE_DATA", t.TempDir())
	lines := [][]string{
		{"nonsense"}, {"completion", "nonsense"}, {"drill", "--transfer", "--watch", "1s"}, {"drill", "--rate", "0"}, {"queue", "purge", "topic://a"},
		{"producer", "--threads", "0"}, {"consumer", "--ackMode", "x"}, {"job", "move", "1", "never"}, {"store", "verify", "--compare", "a"}, {"status", "-Dx"},
		{"migrate", "x", "--to="}, {"migrate", "x", "--dry-run", "--exclude=topics://a"}, {"import", "x", "--to= "},
	}
	eachCommand(New(node.World{}), func(c *cobra.Command, words []string) {
		lines = append(lines, append(slices.Clone(words), "--no-such-flag"))
		if c.DisableFlagParsing {
			return
		}
		if many := strings.Fields("a b c d e"); !strings.Contains(c.Use, "...") {
			lines = append(lines, slices.Concat(words, many))
		}
		if c.Args != nil && c.Args(c, nil) != nil {
			lines = append(lines, words)
		}
	})
	for _, args := range lines {
		if out, code := runHere(t, args...); code != 2 || strings.Contains(out, "arg(s)") {
			t.Errorf("quorate %s: exit status %d: %s", strings.Join(args, " "), code, out)
		}
	}
}

func TestFlagIsNotTakenAsValue(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("QUORATE_DATA", t.TempDir())
	for line, refused := range map[string]bool{
		"queue purge q --data --dry-run":         true,
		"queue purge q -c --dry-run":             true,
		"message remove q --id --selector=a=1":   true,
		"restore b --store s --broker --until=1": true,
		"cluster init --data -y":                 true,
		"restore b --store s --broker=--until":   false,
		"restore b --store s --broker --other":   false,
		"restore --allow-damage --store s b":     false,
	} {
		if out, code := runHere(t, strings.Fields(line)...); (code == 2 && strings.Contains(out, "requires a value")) != refused {
			t.Errorf("quorate %s: exit status %d: %s", line, code, out)
		}
	}
}

// The man pages are generated from the same texts.
func TestHelpHasNoMarkdownLinks(t *testing.T) {
	check := func(c *cobra.Command, _ []string) {
		for line := range strings.Lines(c.Short + "\n" + c.Long + "\n" + c.UsageString()) {
			if strings.Contains(line, "](") {
				t.Errorf("%s: %s", c.CommandPath(), line)
			}
		}
	}
	root := New(node.World{})
	check(root, nil)
	eachCommand(root, check)
}

// Every command that has --yes names its action and its target, and fails unless the answer is yes.
func TestPrompts(t *testing.T) {
	data, _ := serve(t, console.Status{Broker: "orders", Node: "a:1", Members: []console.Member{{MemberName: "a:1"}, {MemberName: "b:1"}}})
	store := stoppedStore(t)
	prompts := map[string]struct {
		args []string
		want string
	}{
		"cluster replace": {[]string{"b:1", "--data", data}, "Remove the member b:1? [yes/no]"},
		"cluster init":    {[]string{"--data", data}, "Initialize the cluster from the node a:1? [yes/no]"},
		"cluster lift":    {[]string{"--data", data}, "Lift the requirement of the broker orders? [yes/no]"},
		"cluster recover": {[]string{store}, "Create a new cluster from the store " + store + "? [yes/no]"},
	}
	eachCommand(New(node.World{}), func(c *cobra.Command, words []string) {
		if c.Flags().Lookup("yes") == nil {
			return
		}
		p, known := prompts[strings.Join(words, " ")]
		if !known {
			t.Fatalf("%s has --yes: add its prompt to this test", words)
		}
		for _, answer := range []string{"", "\n", "no\n"} {
			var out strings.Builder
			root := New(node.World{})
			root.SetArgs(slices.Concat(words, p.args))
			root.SetIn(strings.NewReader(answer))
			root.SetOut(&out)
			if err := root.ExecuteContext(t.Context()); !errors.Is(err, errNotConfirmed) || !strings.Contains(out.String(), p.want) {
				t.Errorf("%s, answer %q: %v\n%s", words, answer, err, &out)
			}
		}
	})
	if out, code := runHere(t, "cluster", "replace", "c:1", "--data", data); code != 1 || strings.Contains(out, "yes/no") {
		t.Errorf("a name that is not a member: exit status %d: %s", code, out)
	}
}

// stoppedStore returns the store of a stopped node that has one message. It also exports the store
// to all.tar in the parent directory.
func stoppedStore(t *testing.T) string {
	t.Helper()
	data, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	must(t, "start", "--data", data, "--stomp", "127.0.0.1:0", "--openwire", "off", "--console", "off", "--ready", "--wait", "2m")
	defer must(t, "stop", "--data", data)
	must(t, "message", "send", "q", "text", "--data", data)
	must(t, "export", "--file", filepath.Join(data, "all.tar"), "--data", data)
	return filepath.Join(data, "store")
}

func TestBackupPlacesAndArchives(t *testing.T) {
	store := stoppedStore(t)
	archive, link := filepath.Join(filepath.Dir(store), "all.tar"), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Join(store, disk.LogDir), link); err != nil {
		t.Fatal(err)
	}
	for _, inside := range []string{store, filepath.Join(store, "a", "b"), filepath.Join(link, "a")} {
		if err := outsideStore(inside, store); err == nil {
			t.Errorf("%s is accepted", inside)
		}
	}
	if out, code := runHere(t, "restore", archive, "--store", filepath.Join(t.TempDir(), "a"), "--broker", "other"); code != 1 || !strings.Contains(out, "not to other") {
		t.Errorf("another broker: exit status %d: %s", code, out)
	}
	dir := t.TempDir()
	if out, code := runHere(t, "backup", dir, "--store", store); code != 0 {
		t.Fatalf("backup: exit status %d: %s", code, out)
	}
	if out, code := runHere(t, "restore", dir, "--store", filepath.Join(t.TempDir(), "a")); code != 0 || !strings.Contains(out, "it has 1 messages and 0 scheduled") {
		t.Errorf("a directory: exit status %d: %s", code, out)
	}
	if out, code := runHere(t, "restore", archive, "--store", filepath.Join(t.TempDir(), "a")); code != 0 || !strings.Contains(out, "it has 1 messages and 0 scheduled") {
		t.Errorf("an archive: exit status %d: %s", code, out)
	}
}

func TestCopiesOfOneBroker(t *testing.T) {
	a, b := &backup.Copy{}, &backup.Copy{}
	a.Broker, b.Broker = "a", "b"
	if got, err := copiesOf([]*backup.Copy{a, b}, "a"); err != nil || !slices.Equal(got, []*backup.Copy{a}) {
		t.Errorf("broker a: %v, %v", got, err)
	}
	if _, err := copiesOf([]*backup.Copy{a, b}, ""); err == nil {
		t.Error("copiesOf accepted backups of two brokers without a broker name")
	}
}

func TestBackupProgress(t *testing.T) {
	var out strings.Builder
	now := time.Now()
	progress := backupProgress(&out, func() time.Time { return now })
	progress(1, 3)
	now = now.Add(time.Second)
	progress(2, 3)
	if want := size(2) + " of " + size(3) + " copied\n"; out.String() != want {
		t.Errorf("%q, want %q", &out, want)
	}
}

// cluster status --complete exits with status 0 only if the node's status proves that the cluster
// is complete.
func TestCompleteNeedsProof(t *testing.T) {
	one := []console.Member{{MemberName: "a", Up: true}}
	for name, c := range map[string]struct {
		st              console.Status
		plain, complete int
		want            string
	}{
		"a single node":               {console.Status{Node: "a", Master: "a", Ready: true, Replicas: 1, ConfiguredReplicas: 1, Members: one}, 0, 0, ""},
		"one node of three":           {console.Status{Node: "a", Master: "a", Ready: true, Replicas: 1, ConfiguredReplicas: 3, Members: one}, 0, 1, "1 of 3 configured"},
		"two clusters":                {console.Status{Node: "a", Master: "a", Ready: true, Members: one, Notes: []string{"any text"}, NoteCodes: []console.NoteCode{console.NoteOtherCluster}}, 0, 1, "another cluster are running"},
		"not a member":                {console.Status{Node: "d", Master: "a", Ready: true, Members: one}, 0, 1, "d is not a member"},
		"elected, not serving":        {console.Status{Node: "a", Master: "a", Members: one}, 1, 1, "a is not ready"},
		"standby site up to date":     {console.Status{Ready: true, Site: &console.Site{Last: 9}}, 0, 0, ": 0 entries behind"},
		"catch-up interrupted":        {console.Status{Site: &console.Site{Last: 9, Behind: 4, Unknown: true, Undated: true}}, 1, 1, "at least 4 entries are missing"},
		"primary site not responding": {console.Status{Ready: true, Site: &console.Site{Last: 9, BehindMillis: 60_000}}, 1, 1, "the lag is unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			data, _ := serve(t, c.st)
			if code := Main(t.Context(), []string{"cluster", "status", "--data", data}, io.Discard, io.Discard); code != c.plain {
				t.Errorf("exit status %d, want %d", code, c.plain)
			}
			if out, code := runHere(t, "cluster", "status", "--complete", "--data", data); code != c.complete || !strings.Contains(out, c.want) {
				t.Errorf("--complete: exit status %d, want %d and %q:\n%s", code, c.complete, c.want, out)
			}
		})
	}
}
