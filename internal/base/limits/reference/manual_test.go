// Package reference_test generates the manual's table of limits. It cannot be in the directory of package limits, which the
// Go client imports: "go mod tidy" would follow its import of package config into every application's go.sum.
package reference_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/config"
)

var update = flag.Bool("update", false, "regenerate docs/reference/limits.md")

const manual = "../../../../docs/reference/limits.md"

func TestManualIsCurrent(t *testing.T) {
	template, err := os.ReadFile("../testdata/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	table.WriteString("| area | resource | default | applies to each | key | beyond the limit |\n| --- | --- | --- | --- | --- | --- |\n")
	for _, area := range limits.Table() {
		for _, l := range area.Limits {
			line, err := row(l)
			if err != nil {
				t.Fatalf("%s, %s: %v", area.Name, l.Resource, err)
			}
			fmt.Fprintf(&table, "| %s | %s |\n", area.Name, line)
		}
	}
	want := strings.Replace(string(template), "TABLE\n", table.String(), 1)
	if *update {
		if err := os.WriteFile(manual, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(manual); err != nil || string(got) != want {
		t.Fatalf("docs/reference/limits.md is out of date (%v): run go test ./internal/base/limits/reference -update", err)
	}
}

func row(l limits.Limit) (string, error) {
	if l.Resource == "" || l.Scope == "" || l.Beyond == "" {
		return "", errors.New("the row needs Resource, Scope and Beyond")
	}
	figure, err := defaultOf(l)
	key := ""
	if l.Key != "" {
		key = "`" + l.Key + "`"
	}
	return strings.Join([]string{l.Resource, figure, l.Scope, key, l.Beyond}, " | "), err
}

func defaultOf(l limits.Limit) (string, error) {
	keys := config.Keys()
	key := slices.IndexFunc(keys, func(k config.Key) bool { return k.Name == l.Key })
	switch {
	case l.Key != "" && key < 0:
		return "", fmt.Errorf("there is no key %s", l.Key)
	case l.Value != 0:
		return format(l.Value, l.Unit), nil
	case l.Source != "":
		n, err := figureAt(l.Source)
		return format(n, l.Unit), err
	case key < 0:
		return "", errors.New("the row needs Value, Source or Key")
	}
	return keyDefault(keys[key]), nil
}

var binaryUnits = strings.NewReplacer(" kb", " KiB", " mb", " MiB", " gb", " GiB")

func keyDefault(k config.Key) string {
	n, err := strconv.ParseInt(k.Default, 10, 64)
	switch {
	case k.Default == "":
		return k.Without
	case err != nil:
		return binaryUnits.Replace(k.Default)
	case n <= 0:
		return "none"
	}
	return format(n, limits.Count)
}

func format(n int64, unit limits.Unit) string {
	switch {
	case unit == limits.Duration:
		return time.Duration(n).String()
	case unit == limits.Bytes && n%(1<<20) == 0:
		return format(n>>20, limits.Count) + " MiB"
	case unit == limits.Bytes && n%(1<<10) == 0:
		return format(n>>10, limits.Count) + " KiB"
	case unit == limits.Bytes:
		return format(n, limits.Count) + " bytes"
	case n >= 1000:
		return fmt.Sprintf("%s,%03d", format(n/1000, limits.Count), n%1000)
	}
	return strconv.FormatInt(n, 10)
}

func TestFiguresAreReadFromTheSource(t *testing.T) {
	if n, err := figureAt("codec/stomp.Default.Line"); n != 10240 || err != nil {
		t.Errorf("the STOMP line limit is %d (%v), want ActiveMQ's 10240", n, err)
	}
	for _, path := range []string{"broker.noSuchConstant", "codec/stomp.Default.NoSuchField", "nowhere.limit"} {
		if n, err := figureAt(path); err == nil {
			t.Errorf("%s = %d, want an error", path, n)
		}
	}
}
