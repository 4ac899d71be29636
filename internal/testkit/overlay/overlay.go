// Package overlay builds programs from patched sources with the go command's -overlay flag. The
// original files are not modified. The patched files go into a separate directory, with a list of
// the files that they replace.
//
// A Patch is a small text replacement. It fails unless its text occurs exactly once, so an outdated
// patch cannot go unnoticed. Simulation holds the patches that make the Go runtime deterministic.
// Mutants holds the bugs that the simulation must find. Race prepares
// Pebble for the race detector. Orders varies the order of goroutines.
package overlay

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A Patch replaces Old with New in File. File has one of these forms:
//
//	"internal/cluster/replica/loop.go"                a file of this module
//	"go:runtime/proc.go"             a file of the standard library
//	"go.etcd.io/raft/v3:raft.go"     a file of a required module
//
// If Old is empty, the patch creates File. If New is empty too, the file x.go gets the content of
// x_test.go, so that a program can use the checks of a package's tests.
type Patch struct {
	File     string
	Old, New string
}

func (p *Patch) apply(text string) (string, error) {
	if p.Old == "" {
		return cmp.Or(p.New, text), nil
	}
	if n := strings.Count(text, p.Old); n != 1 {
		return "", fmt.Errorf("patch %s: %q occurs %d times, want 1: the source has changed, so update the patch", p.File, p.Old, n)
	}
	return strings.Replace(text, p.Old, p.New, 1), nil
}

// Write writes the patched files into dir and returns the flags for go build. dir must exist and be
// used for nothing else. root is the root directory of this module.
func Write(root, dir string, patches ...Patch) (flags []string, err error) {
	replace := make(map[string]string) // patched file in dir, by original path
	modules := make(map[string]string) // links to modules, which replace them in go.mod
	for _, p := range patches {
		from, to, err := locate(root, dir, p.File, modules)
		if err != nil {
			return nil, err
		}
		source := to
		if _, ok := replace[from]; !ok {
			source = from
		}
		if p.Old+p.New == "" {
			source = strings.TrimSuffix(from, ".go") + "_test.go"
		}
		text, err := os.ReadFile(source)
		if err != nil && (p.Old != "" || p.New == "") {
			return nil, err
		}
		changed, err := p.apply(string(text))
		if err != nil {
			return nil, err
		}
		if err := os.WriteFile(to, []byte(changed), 0o644); err != nil {
			return nil, err
		}
		replace[from] = to
	}
	list := filepath.Join(dir, "overlay.json")
	b, err := json.MarshalIndent(map[string]any{"Replace": replace}, "", "\t")
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(list, b, 0o644); err != nil {
		return nil, err
	}
	flags = []string{"-overlay=" + list}
	if len(modules) > 0 {
		mod, err := modfile(root, dir, modules)
		if err != nil {
			return nil, err
		}
		flags = append(flags, "-modfile="+mod)
	}
	return flags, nil
}

// locate returns the path of a patch's original file and the path of the patched file.
func locate(root, dir, file string, modules map[string]string) (from, to string, err error) {
	module, path, ok := strings.Cut(file, ":")
	switch {
	case !ok:
		from = filepath.Join(root, file)
	case module == "go":
		goroot, err := run(root, "env", "GOROOT")
		if err != nil {
			return "", "", err
		}
		from = filepath.Join(goroot, "src", path)
	default:
		if modules[module] == "" {
			if modules[module], err = linkModule(root, dir, module); err != nil {
				return "", "", err
			}
		}
		from = filepath.Join(modules[module], path)
	}
	return from, filepath.Join(dir, strings.ReplaceAll(module+"/"+path, "/", "+")), nil
}

// linkModule returns a link to a module's directory, because an overlay applies only to a replaced module.
func linkModule(root, dir, module string) (string, error) {
	if _, err := run(root, "mod", "download", module); err != nil {
		return "", err
	}
	from, err := run(root, "list", "-m", "-f", "{{.Dir}}", module)
	if err != nil {
		return "", err
	}
	to, err := filepath.Abs(filepath.Join(dir, strings.ReplaceAll(module, "/", "+")))
	if err != nil {
		return "", err
	}
	if old, _ := os.Readlink(to); old == from {
		return to, nil
	}
	if err := os.RemoveAll(to); err != nil {
		return "", err
	}
	return to, os.Symlink(from, to)
}

// modfile writes a go.mod that replaces modules with their links.
func modfile(root, dir string, modules map[string]string) (string, error) {
	for _, name := range []string{"go.mod", "go.sum"} {
		b, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return "", err
		}
		for module, at := range modules {
			if name == "go.mod" {
				b = fmt.Appendf(b, "\nreplace %s => %s\n", module, at)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o644); err != nil {
			return "", err
		}
	}
	return filepath.Join(dir, "go.mod"), nil
}

func run(dir string, args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}
