package permissions

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestPrivilegesAreListed checks that docs/dev/privileges.md lists exactly the functions that
// bypass the permission checks.
func TestPrivilegesAreListed(t *testing.T) {
	const root = "../.."
	page, err := os.ReadFile(root + "/docs/dev/privileges.md")
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{}
	for _, name := range regexp.MustCompile("`([a-z]+\\.[A-Za-z.]+)\\(\\)`").FindAllSubmatch(page, -1) {
		listed[string(name[1])] = true
	}
	found := map[string]bool{}
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist): // a test of another package has removed its directory
			return nil
		case err != nil:
			return err
		case d.IsDir() && path != root && (d.Name()[0] == '.' || slices.Contains([]string{"test", "testkit", "testdata", "bench"}, d.Name())):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err == nil {
			for _, name := range privilegedFunctions(file) {
				found[name] = true
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for name := range found {
		if !listed[name] {
			t.Errorf("%s() uses the broker's privileges: use the user's connection, or justify it in docs/dev/privileges.md", name)
		}
	}
	for name := range listed {
		if !found[name] {
			t.Errorf("docs/dev/privileges.md lists %s(), which does not use the broker's privileges", name)
		}
	}
}

// privilegedFunctions returns the functions in a file that bypass the permission checks, as
// package.Function or package.Type.Method.
func privilegedFunctions(file *ast.File) (names []string) {
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok {
			continue
		}
		name := file.Name.Name + "."
		if fn.Recv != nil {
			name += strings.TrimPrefix(types.ExprString(fn.Recv.List[0].Type), "*") + "."
		}
		for n := range ast.Preorder(fn) {
			if grantsPrivileges(file.Name.Name, n) {
				names = append(names, name+fn.Name.Name)
				break
			}
		}
	}
	return names
}

// grantsPrivileges reports whether a syntax node obtains or uses a connection whose permissions are
// not checked, or chooses the user for a check.
func grantsPrivileges(pkg string, n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CompositeLit:
		return n.Type != nil && strings.HasSuffix(types.ExprString(n.Type), "ConnInfo") && slices.ContainsFunc(n.Elts, func(e ast.Expr) bool {
			pair, ok := e.(*ast.KeyValueExpr)
			return ok && types.ExprString(pair.Key) == "Trusted"
		})
	case *ast.AssignStmt:
		target := types.ExprString(n.Lhs[0])
		return strings.HasSuffix(target, ".Trusted") || pkg == "master" && strings.HasSuffix(target, ".from") && types.ExprString(n.Rhs[0]) == "nil"
	case *ast.SelectorExpr:
		return pkg == "master" && strings.HasSuffix(types.ExprString(n), "scheduler.c")
	case *ast.Ident:
		return pkg == "mqtt" && n.Name == "asBroker"
	case *ast.CallExpr:
		callee := types.ExprString(n.Fun)
		switch callee[strings.LastIndex(callee, ".")+1:] {
		case "Post", "PostBatch":
			return len(n.Args) == 2
		case "internalConn", "newAuthorizer", "newConn", "operatorConn", "postCopies", "senderConn":
			return pkg == "master" || pkg == "edge"
		case "route", "routeFor":
			return pkg == "master" && len(n.Args) > 0 && types.ExprString(n.Args[len(n.Args)-1]) == "nil"
		}
	}
	return false
}
