package cli

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/node"
)

// textCommands are the only commands without --json.
var textCommands = []string{
	"browse", "bstat", "dstat", "list", "purge", "query", // ActiveMQ's tasks have its syntax and its output
	"cluster label-pod", "console", "demo", // they run in the foreground, and print logs
	"completion bash", "completion fish", "completion powershell", "completion zsh", "help",
}

func TestEveryCommandTakesJSON(t *testing.T) {
	root := New(node.World{})
	addShellCommands(root, nil)
	eachCommand(root, func(c *cobra.Command, words []string) {
		name, isGroup := strings.Join(words, " "), c.HasSubCommands() && !c.HasAvailableLocalFlags()
		if refuses := c.Annotations[textOnly] != ""; !isGroup && refuses != slices.Contains(textCommands, name) {
			t.Errorf("%s: the command refuses --json: %t", name, refuses)
		}
		if c.LocalNonPersistentFlags().Lookup("json") != nil {
			t.Errorf("%s has its own flag --json: use present or setResult", name)
		}
		if c.DisableFlagParsing {
			return
		}
		out, _, code := quorate(t, append(words, "--no-such-flag", "--json")...)
		if values := jsonValues(t, out); code != 2 || len(values) != 1 || !strings.Contains(string(values[0]), `"error": "unknown flag`) {
			t.Errorf("%s with an unknown flag: exit status %d: %s", name, code, out)
		}
	})
}

// jsonValues splits an output that must have only JSON.
func jsonValues(t *testing.T, out string) (values []json.RawMessage) {
	t.Helper()
	for d := json.NewDecoder(strings.NewReader(out)); ; {
		var v json.RawMessage
		if err := d.Decode(&v); errors.Is(err, io.EOF) {
			return values
		} else if err != nil {
			t.Fatalf("%v in the output:\n%s", err, out)
		}
		values = append(values, v)
	}
}

// Each line runs with --json, in this order. Its only output is a value that has the given text, without spaces.
func TestJSONOfASingleNode(t *testing.T) {
	data, files := t.TempDir(), t.TempDir()
	t.Setenv("QUORATE_DATA", data)
	t.Setenv("ACTIVEMQ_ENCRYPTION_PASSWORD", "key")
	t.Cleanup(func() { runHere(t, "stop", "--data", data) })
	if err := os.WriteFile(filepath.Join(files, "in"), []byte(`{"text":"a"}`+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	paths := strings.NewReplacer("DATA", data, "FILES", files)
	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"version", `"version":"` + Version, 0},
		{"encrypt --input a", `"text":"`, 0},
		{"config reference", `"name":"store.followKeys"`, 0},
		{"queue", `"error":"quoratequeuehasnoJSON`, 2},
		{"status", `"error":"nonodeisrunning`, 1},
		{"queue list", `"error":"`, 1},
		{"start --dry-run --data DATA", `"data":"DATA"`, 0},
		{"start --data DATA --stomp 127.0.0.1:0 --openwire off --console off --ready --wait 2m", `"ready":true`, 0},
		{"restart --data DATA --ready --wait 2m", `"ready":true`, 0},
		{"cluster status", `"role":"master"`, 0},
		{"cluster verify", `"result":"`, 0},
		{"config reload", `"node":"`, 0},
		{"password show", `"password":"`, 0},
		{"queue create q", `"undo":"quoratequeuedeleteq"`, 0},
		{"queue create q", `{"queue":"q","permanent":false}`, 0},
		{"message send q one", `"to":"queue://q","done":1`, 0},
		{"message send q --file FILES/in", `"done":1`, 0},
		{"queue list q", `"queue":"q","messages":2`, 0},
		{"queue pause q", `"paused":true,"messages":2`, 0},
		{"queue retry q", `"left":2`, 1},
		{"queue purge q --dry-run", `"expected":{"done":2`, 0},
		{"queue purge missing", `"error":"`, 1},
		{"message copy q topic://t --all", `"done":2,"busy":0,"left":0,"permanent":true`, 0},
		{"message export q --count 1", `"one"`, 0},
		{"message remove q --id none", `"error":"queueqhasnomatching`, 1},
		{"queue drop-group q", `"done":0`, 0},
		{"explain queue q", `"`, 0},
		{"drill history", `"error":"nodrill`, 1},
		{"backup FILES/backups", `"messages":2`, 0},
		{"backup FILES/backups --log", `"logEnd":`, 0},
		{"backup -", `"error":"thearchive`, 2},
		{"backup check FILES/backups --digest", `"intact":true,"digest":"`, 0},
		{"export --file FILES/all.tar", `"name":"FILES/all.tar"`, 0},
		{"stop --data DATA", `"stopped":true`, 0},
		{"restore FILES/all.tar --store FILES/store", `"messages":2`, 0},
		{"store verify DATA/store FILES/missing", `"intact":true`, 1},
		{"store salvage DATA/store --after 0", `"items":[{"place":"queue://q"`, 0},
		{"cluster recover DATA/store", `"recovered":false`, 0},
	} {
		out, errs, code := quorate(t, append(strings.Fields(paths.Replace(c.line)), "--json")...)
		values, squeezed := jsonValues(t, out), strings.Join(strings.Fields(out), "")
		if code != c.code || len(values) != 1 || !strings.Contains(squeezed, paths.Replace(c.want)) || code != 0 && !strings.Contains(out, `"error"`) {
			t.Errorf("%s: exit status %d, want %d and %s:\n%s%s", c.line, code, c.code, c.want, out, errs)
		}
	}
	for flag, kind := range map[string]string{"--records": "entry", "--index": "queue"} {
		out := must(t, "store", "dump", filepath.Join(data, "store"), flag, "--json")
		if len(jsonValues(t, out)) != strings.Count(out, "\n") || !strings.Contains(out, `{"kind":"`+kind+`"`) {
			t.Errorf("store dump %s:\n%s", flag, out)
		}
	}
}

func TestErrorJoinsTheResult(t *testing.T) {
	for _, c := range []struct {
		result any
		want   []string
	}{{nil, []string{"error"}}, {[]int{1}, []string{"error", "items"}}, {map[string]int{"done": 1}, []string{"done", "error"}}} {
		fields, err := withError(c.result, io.EOF)
		if got := slices.Sorted(maps.Keys(fields)); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%v: got the fields %q, %v", c.result, got, err)
		}
	}
}
