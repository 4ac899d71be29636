package defects

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// Defect 25: the old project's tests of elections and failovers were switched off
// because they failed now and then, and stayed so to the end. Here every test of
// this repository is read. It fails if one begins by skipping itself, whatever the
// reason.
func noTestIsDisabled(s *fixture) {
	root, err := proc.Root()
	s.must(err)
	tests := 0
	s.must(filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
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
					s.Errorf("%s: %s is switched off", path, f.Name.Name)
				}
			}
		}
		return nil
	}))
	if tests < 100 {
		s.Errorf("only %d tests were found: nothing is tested", tests)
	}
}

// skips reports whether a statement is a bare call of t.Skip, or its like.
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
