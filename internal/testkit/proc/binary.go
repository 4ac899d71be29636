package proc

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// Binary returns the path of the quorate binary. It brings bin/test/quorate up to date once per test
// process. Several processes may call it at the same time.
//
// These environment variables affect the result:
//
//   - QUORATE_RACE enables the race detector.
//   - QUORATE_OVERLAY replaces source files [go help build, -overlay]. It is used to inject bugs.
//   - QUORATE_BINARY names an existing binary, which is used instead of building one.
var Binary = sync.OnceValues(func() (string, error) { return binary("QUORATE_BINARY", "quorate", "./cmd/quorate") })

// LabBinary is like Binary for the build with disk and clock fault injection; see package lab.
// QUORATE_LAB_BINARY names an existing binary.
var LabBinary = sync.OnceValues(func() (string, error) {
	return binary("QUORATE_LAB_BINARY", "quorate-lab", "./internal/testkit/lab/quorate-lab")
})

func binary(variable, name, pkg string) (string, error) {
	if ready := os.Getenv(variable); ready != "" {
		return ready, nil
	}
	root, err := Root()
	if err != nil {
		return "", err
	}
	// Use the same settings as "make build", so that the tests run the binary that is shipped.
	args, env := []string{"build", "-trimpath"}, "CGO_ENABLED=0"
	if os.Getenv("QUORATE_RACE") != "" {
		args, env = []string{"build", "-race"}, "CGO_ENABLED=1"
		name += "-race"
	}
	// Ignore the machine's /etc/default/activemq, which can make the program switch to another user.
	args = append(args, "-ldflags", "-s -w -X github.com/quorate/quorate/internal/cli.defaultsDir=/nonexistent")
	if overlay := os.Getenv("QUORATE_OVERLAY"); overlay != "" {
		args = append(args, "-overlay", overlay)
		h := fnv.New32()
		h.Write([]byte(overlay))
		name += fmt.Sprintf("-%08x", h.Sum32()) // do not overwrite the unmodified binary
	}
	bin := filepath.Join(root, "bin", "test", name)
	// The first process links the binary. The others then find it up to date, and leave it in place.
	lock, err := lockFile(bin+".lock", syscall.LOCK_EX)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	cmd := exec.Command("go", append(args, "-o", bin, pkg)...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), env)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return bin, nil
}

// Root returns the root of the repository that contains the working directory. It does not use
// source file paths, because -trimpath removes them.
var Root = sync.OnceValues(func() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; ; dir = filepath.Dir(dir) {
		file, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && strings.HasPrefix(string(file), "module github.com/quorate/quorate\n") {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("the working directory is not in the repository")
		}
	}
})

// Build builds both binaries in advance, so that the build does not count against a test's timeout.
func Build(t testing.TB) {
	t.Helper()
	for _, build := range []func() (string, error){Binary, LabBinary} {
		if _, err := build(); err != nil {
			t.Fatal(err)
		}
	}
}
