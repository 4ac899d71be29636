package defects

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// Defect 25: ActiveMQ's tests of elections and failovers were disabled because they were flaky, and
// were never enabled again. This scenario parses every test in the repository. It fails if a test
// skips itself unconditionally.
func noTestIsDisabled(s *fixture) {
	root, err := proc.Root()
	s.must(err)
	tests := 0
	s.must(filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist): // a test of another package has removed its directory
			return nil
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "node_modules" || strings.HasPrefix(d.Name(), ".") && path != root):
			return filepath.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || !strings.HasPrefix(f.Name.Name, "Test") {
				continue
			}
			tests++
			for _, st := range f.Body.List {
				if skips(st) {
					s.Errorf("%s: %s is disabled", path, f.Name.Name)
				}
			}
		}
		return nil
	}))
	if tests < 100 {
		s.Errorf("only %d tests were found: nothing is tested", tests)
	}
}

// skips reports whether a statement is a call of t.Skip, t.Skipf or t.SkipNow.
func skips(st ast.Stmt) bool {
	e, ok := st.(*ast.ExprStmt)
	if !ok {
		return false
	}
	call, ok := e.X.(*ast.CallExpr)
	if !ok {
		return false
	}
	sel, ok := call.Fun.(*ast.SelectorExpr)
	return ok && strings.HasPrefix(sel.Sel.Name, "Skip")
}
