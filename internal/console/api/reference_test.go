package api

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/console/model"
)

var update = flag.Bool("update", false, "regenerate docs/reference/http-api.md")

const referencePath = "../../../docs/reference/http-api.md"

// TestReferenceIsCurrent compares docs/reference/http-api.md with the tables of routes and failures.
func TestReferenceIsCurrent(t *testing.T) {
	template, err := os.ReadFile("testdata/http-api.md")
	if err != nil {
		t.Fatal(err)
	}
	var rows strings.Builder
	for _, r := range routes {
		fmt.Fprintf(&rows, "| `%s %s` | %s | %s%s. |\n", r.method, r.path, r.role, strings.ToUpper(r.summary[:1]), r.summary[1:])
	}
	want := strings.Replace(string(template), "ROUTES\n", rows.String(), 1)
	rows.Reset()
	for _, f := range model.Failures {
		fmt.Fprintf(&rows, "| `%s` | %d | %s |\n", f.Code, f.Status, f.Meaning)
	}
	want = strings.Replace(want, "FAILURES\n", rows.String(), 1)
	if *update {
		if err := os.WriteFile(referencePath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(referencePath); err != nil || string(got) != want {
		t.Fatalf("docs/reference/http-api.md is out of date (%v): run go test ./internal/console/api -run TestReferenceIsCurrent -update", err)
	}
}
