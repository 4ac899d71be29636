package manual

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const modulePath = "github.com/quorate/quorate"

// releasedGoExample is the SHA-256 of the Go example in the manual of release 0.5.
const releasedGoExample = "f30083f73cc82c0aabdd0d1d02d2e885a57d9a2097387dd10aa49d0b873688c1"

// clientModules are the only libraries that the client may bring into an application's go.sum. They serve key stores and
// their tests.
var clientModules = []string{"github.com/Microsoft/go-winio", "github.com/go-asn1-ber/asn1-ber", "github.com/pavlo-v-chernykh/keystore-go/v4",
	"github.com/stretchr/testify", "go.yaml.in/yaml/v3", "golang.org/x/crypto", "golang.org/x/sys", "golang.org/x/text", "software.sslmate.com/src/go-pkcs12"}

// buildGoExample builds the Go example as an application would, in a module of its own outside the
// checkout. It returns the path of the program.
func buildGoExample(t *testing.T) string {
	source := read(examples["go"])
	if fmt.Sprintf("%x", sha256.Sum256([]byte(source))) != releasedGoExample {
		t.Errorf("%s differs from the example of release 0.5, which must keep working: build and run a copy of that one too", examples["go"])
	}

	dir := t.TempDir()
	// With the checkout's go.sum, the go command need not ask the checksum database. Tidying removes
	// the lines that the module does not need.
	for name, text := range map[string]string{"orders.go": source, "go.sum": read("go.sum")} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{
		{"mod", "init", "example.com/orders"},
		{"mod", "edit", "-require", modulePath + "@v0.0.0", "-replace", modulePath + "=" + must(filepath.Abs(root))},
		{"mod", "tidy"},
		{"build", "-trimpath", "-o", "orders"},
	} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off", "CGO_ENABLED=0") // shares the build cache with proc.Binary
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", cmd, err, out)
		}
	}

	sums := string(must(os.ReadFile(filepath.Join(dir, "go.sum"))))
	for line := range strings.Lines(sums) {
		if module, _, _ := strings.Cut(line, " "); !slices.Contains(clientModules, module) {
			t.Errorf("an application's go.sum lists %s: package client, a package that it imports, or a test of one of them depends on that module", module)
		}
	}
	return filepath.Join(dir, "orders")
}
