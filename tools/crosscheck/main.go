// Command crosscheck type-checks a program for other operating systems.
//
//	crosscheck DIRECTORY GOOS/GOARCH...
//
// It reports the same errors in the program's own module as a cross build, in a fraction of the
// time: it generates no code, and it skips the function bodies of other modules.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: crosscheck DIRECTORY GOOS/GOARCH...")
		os.Exit(2)
	}
	debug.SetGCPercent(300) // most of the heap stays in use until the end
	c := checker{positions: token.NewFileSet(), parsed: map[string]*ast.File{}}
	status := 0
	for _, target := range os.Args[2:] {
		if err := c.check(os.Args[1], target); err != nil {
			fmt.Fprintf(os.Stderr, "the program does not compile for %s:\n%v\n", target, err)
			status = 1
		}
	}
	os.Exit(status)
}

// A listedPackage is one object in the output of go list.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string // for the vendored packages of the standard library
	Module          struct{ Main bool }
}

// list returns the package in dir after all its dependencies.
func list(dir, system, arch string) ([]listedPackage, error) {
	cmd := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module", ".")
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+arch)
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var all []listedPackage
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var p listedPackage
		if err := dec.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		all = append(all, p)
	}
	return all, nil
}

// A checker parses each file once for all targets.
type checker struct {
	positions *token.FileSet
	parsed    map[string]*ast.File
}

func (c checker) check(dir, target string) error {
	system, arch, _ := strings.Cut(target, "/")
	all, err := list(dir, system, arch)
	if err != nil {
		return err
	}
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	var errs []error
	for _, p := range all {
		if checked[p.ImportPath] != nil {
			continue
		}
		files, err := c.parse(p)
		if err != nil {
			return err
		}
		cfg := types.Config{
			IgnoreFuncBodies: !p.Module.Main,
			Sizes:            types.SizesFor("gc", arch),
			Importer:         importer{checked, p.ImportMap},
			Error:            func(err error) { errs = append(errs, err) },
		}
		checked[p.ImportPath], _ = cfg.Check(p.ImportPath, c.positions, files, nil) // cfg.Error collects the errors
	}
	return errors.Join(errs...)
}

func (c checker) parse(p listedPackage) ([]*ast.File, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		path := filepath.Join(p.Dir, name)
		if c.parsed[path] == nil {
			f, err := parser.ParseFile(c.positions, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			c.parsed[path] = f
		}
		files = append(files, c.parsed[path])
	}
	return files, nil
}

type importer struct {
	checked map[string]*types.Package
	renamed map[string]string
}

func (i importer) Import(path string) (*types.Package, error) {
	if to, ok := i.renamed[path]; ok {
		path = to
	}
	if p := i.checked[path]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("go list did not report the package %s", path)
}
