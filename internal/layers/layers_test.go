// Package layers tests the import rules: a package imports only from lower
// layers, and only the listed packages import certain libraries.
// ARCHITECTURE.md describes the layers.
package layers

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/quorate/quorate/"

// layers gives each package its layer. A subpackage (store/x) is part of its
// parent unless it is listed itself. The parts of one package may import each
// other. A package below internal/ is listed with its full path.
var layers = map[string]int{
	"properties": 0, "histogram": 0, "varint": 0, "filewatch": 0, "jasypt": 0, "keystore": 0,
	"internal/limits": 0, "internal/reached": 0, "internal/webaccess": 0, "internal/pkcs12": 0,
	"internal/oauth": 0, "internal/platform": 0, "internal/liveness": 0, "internal/feature": 0, "internal/sleep": 0, "internal/bom": 0, "internal/javaregexp": 0, "internal/orphan": 0,
	"internal/storedir": 0, "internal/wildcard": 0, "internal/brokerurl": 0, "internal/brokerpath": 0, "internal/logrotate": 0, "internal/processid": 0,

	"durable": 1, "internal/scrub": 1, "access": 1, "internal/budget": 1, "home": 1, "sslcontext": 1, "openwire/wire": 1,

	"broker/queue": 2, "broker/schedule": 2, "wal": 2, "message": 2, "selector": 2, "config": 2, "audit": 2, "logline": 2, "tcp": 2, "duplex": 2,
	"stomp/frame": 2, "amqp/wire": 2, "mqtt/wire": 2, "internal/atomicfile": 2, "internal/handshake": 2, "internal/forward": 2, "internal/framing": 2,

	"store": 3, "replica": 3, "client": 3, "openwire/peer": 3, "internal/payload": 3, "internal/tracecontext": 3, "internal/amqstore": 3,
	"internal/relaywire": 3, "internal/handover": 3, "internal/session": 3,

	"broker": 4, "migrate": 4, "cluster": 4, "backup": 4, "internal/drill": 4,

	"stomp": 5, "openwire": 5, "amqp": 5, "mqtt": 5, "transport": 5, "websocket": 5, "bridge": 5, "console": 5,
	"internal/recovery": 5,

	"node": 6, "internal/daemon": 6, "internal/amqtask": 6, "internal/salvage": 6,

	"cli": 7,

	"cmd": 8,
}

// testOnly lists the directories that hold tests and their helpers. They have
// no layer: they may import any package, and the product must not import them.
var testOnly = []string{"internal/layers", "internal/testkit", "test", "bench"}

// importers names the packages that may import a library. More packages may
// import Pebble's file system interface (vfs) than Pebble itself.
var importers = map[string][]string{
	"github.com/cockroachdb/pebble/v2":           {"store"},
	"github.com/cockroachdb/pebble/v2/vfs":       {"durable", "internal/scrub", "internal/atomicfile", "store", "wal", "replica", "backup", "internal/recovery", "node", "cli"},
	"go.etcd.io/raft/v3":                         {"replica"},
	"github.com/go-zookeeper/zk":                 {"cluster"},
	"github.com/spf13/cobra":                     {"cli", "cmd"},
	"github.com/go-jose/go-jose/v4":              {"internal/oauth"},
	"github.com/pires/go-proxyproto":             {"transport"},
	"github.com/Microsoft/go-winio":              {"internal/platform"},
	"github.com/gobwas/ws":                       {"websocket"},
	"golang.org/x/crypto/bcrypt":                 {"access"},
	"github.com/go-ldap/ldap/v3":                 {"access"},
	"github.com/pavlo-v-chernykh/keystore-go/v4": {"keystore"},
}

type pkg struct {
	ImportPath string
	Imports    []string
}

func TestLayers(t *testing.T) {
	for _, p := range list(t) {
		if isTestOnly(p.ImportPath) {
			continue
		}
		from, known := owner(p.ImportPath)
		if !known {
			t.Errorf("%s has no layer: add it to the table in this test and to ARCHITECTURE.md", p.ImportPath)
			continue
		}
		for _, imp := range p.Imports {
			check(t, from, p.ImportPath, imp)
		}
	}
}

func check(t *testing.T, from, importer, imp string) {
	t.Helper()
	if strings.HasPrefix(imp, module) {
		to, known := owner(imp)
		switch {
		case isTestOnly(imp):
			t.Errorf("%s imports %s, which only tests may import", importer, imp)
		case !known:
			t.Errorf("%s imports %s, which has no layer", importer, imp)
		case (to == "internal/pkcs12" || to == "internal/bom") && layers[from] == 0: // shared by the readers of Java's files
		case to != from && layers[to] >= layers[from]:
			t.Errorf("%s (layer %d) imports %s (layer %d)", importer, layers[from], imp, layers[to])
		}
		return
	}
	longest := ""
	for prefix := range importers {
		if within(imp, prefix) && len(prefix) > len(longest) {
			longest = prefix
		}
	}
	if longest != "" && !slices.Contains(importers[longest], from) {
		t.Errorf("%s imports %s, which only %v may import", importer, imp, importers[longest])
	}
}

// owner returns the entry of layers that an import path belongs to.
func owner(importPath string) (string, bool) {
	for dir := strings.TrimPrefix(importPath, module); dir != "."; dir = path.Dir(dir) {
		if _, ok := layers[dir]; ok {
			return dir, true
		}
	}
	return "", false
}

func isTestOnly(importPath string) bool {
	return slices.ContainsFunc(testOnly, func(dir string) bool { return within(importPath, module+dir) })
}

// within reports whether an import path is dir or lies below it.
func within(importPath, dir string) bool {
	return importPath == dir || strings.HasPrefix(importPath, dir+"/")
}

func list(t *testing.T) []pkg {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports", module+"...").Output()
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
