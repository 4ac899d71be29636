// Package layers tests the rules of the repository as a whole. This file has the import rules of
// ARCHITECTURE.md.
package layers

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/quorate/quorate/"

// rows lists the groups of packages from the top down. A group imports only itself and lower rows.
var rows = [][]string{
	{"cmd"},
	{"cli"},
	{"node"},
	{"migrate"},
	{"console"},
	{"protocol"},
	{"config"},
	{"broker", "cluster", "client"},
	{"codec", "storage", "security"},
	{"message"},
	{"base"},
}

// testOnly lists the groups that hold tests and their helpers. They may import any package, and
// the product must not import them.
var testOnly = []string{"testkit", "test"}

// importers names the packages that may import a library, with their subpackages. More packages may
// import Pebble's file system interface (vfs) than Pebble itself.
var importers = map[string][]string{
	"github.com/cockroachdb/pebble/v2":     {"storage/store"},
	"github.com/cockroachdb/pebble/v2/vfs": {"storage", "cluster", "node", "cli"},
	"go.etcd.io/raft/v3":                   {"cluster/replica"},
	"github.com/go-zookeeper/zk":           {"cluster/election"},
	"github.com/spf13/cobra":               {"cli", "cmd"},
	"github.com/go-jose/go-jose/v4":        {"security/oauth"},
	"github.com/pires/go-proxyproto":       {"protocol/transport"},
	"github.com/Microsoft/go-winio":        {"base/platform"},
	"github.com/gobwas/ws":                 {"protocol/websocket"},
	"github.com/coreos/go-systemd/v22":     {"cli/daemon"},
	"github.com/prometheus/client_model":   {"console/metrics"},
	"github.com/prometheus/common":         {"console/metrics"},
	"github.com/prometheus/procfs":         {"console/model", "protocol/transport"},
	"golang.org/x/term":                    {"cli"},
	"golang.org/x/crypto/bcrypt":           {"security/access"},
	"github.com/go-ldap/ldap/v3":           {"security/access"},
	"github.com/go-asn1-ber/asn1-ber":      {"security/keystore"},
}

type pkg struct {
	ImportPath, Name string
	GoFiles, Imports []string
}

func TestLayers(t *testing.T) {
	for _, p := range list(t) {
		from := group(p.ImportPath)
		if slices.Contains(testOnly, from) {
			continue
		}
		if row(from) < 0 {
			t.Errorf("%s belongs to no group of ARCHITECTURE.md", p.ImportPath)
		}
		for _, imp := range p.Imports {
			if !strings.HasPrefix(imp, module) {
				checkLibrary(t, p.ImportPath, imp)
			} else if to := group(imp); to != from && row(to) <= row(from) {
				t.Errorf("%s imports %s, which is not in a lower row", p.ImportPath, imp)
			}
		}
	}
}

func TestOnlyClientIsPublic(t *testing.T) {
	var public []string
	for _, p := range list(t) {
		importable := p.Name != "main" && len(p.GoFiles) > 0
		if importable && !strings.Contains(p.ImportPath, "/internal/") {
			public = append(public, p.ImportPath)
		}
	}
	if want := []string{module + "client"}; !slices.Equal(public, want) {
		t.Errorf("other modules can import %v, want %v", public, want)
	}
}

func checkLibrary(t *testing.T, importer, imp string) {
	t.Helper()
	library := ""
	for prefix := range importers {
		if within(imp, prefix) && len(prefix) > len(library) {
			library = prefix
		}
	}
	contains := func(dir string) bool { return within(shortPath(importer), dir) }
	if library != "" && !slices.ContainsFunc(importers[library], contains) {
		t.Errorf("%s imports %s, which only %v may import", importer, imp, importers[library])
	}
}

// shortPath returns an import path without the module and the folder internal.
func shortPath(importPath string) string {
	return strings.TrimPrefix(strings.TrimPrefix(importPath, module), "internal/")
}

func group(importPath string) string {
	name, _, _ := strings.Cut(shortPath(importPath), "/")
	return name
}

// row returns the index of a group in rows, or -1.
func row(group string) int {
	return slices.IndexFunc(rows, func(r []string) bool { return slices.Contains(r, group) })
}

// within reports whether an import path is dir or lies below it.
func within(importPath, dir string) bool {
	return importPath == dir || strings.HasPrefix(importPath, dir+"/")
}

func list(t *testing.T) []pkg {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Name,GoFiles,Imports", module+"...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []pkg
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}
