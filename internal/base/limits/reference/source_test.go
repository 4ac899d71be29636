package reference_test

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"time"
)

// A source is the parsed code of one package, without its tests.
type source []*ast.File

var sources = map[string]source{}

func parse(dir string) (source, error) {
	if s, ok := sources[dir]; ok {
		return s, nil
	}
	names, err := filepath.Glob(filepath.Join("../../..", dir, "*.go"))
	if err != nil {
		return nil, err
	}
	var s source
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		s = append(s, f)
	}
	sources[dir] = s
	return s, nil
}

// figureAt returns the number that a Limit.Source names.
func figureAt(path string) (int64, error) {
	dir, name, _ := strings.Cut(path, ".")
	s, err := parse(dir)
	if err != nil {
		return 0, err
	}
	var e ast.Expr
	if function, field, ok := strings.Cut(name, "."); ok {
		e = s.field(function, field)
	} else {
		e = s.constant(name)
	}
	n, exact := constant.Int64Val(s.evaluate(e))
	if !exact {
		return 0, fmt.Errorf("%s is not an integer constant", path)
	}
	return n, nil
}

// constant returns the expression of a package-level constant, or nil.
func (s source) constant(name string) ast.Expr {
	for _, f := range s {
		for _, d := range f.Decls {
			g, ok := d.(*ast.GenDecl)
			if !ok || g.Tok != token.CONST {
				continue
			}
			for _, spec := range g.Specs {
				v := spec.(*ast.ValueSpec)
				for i := range v.Values {
					if v.Names[i].Name == name {
						return v.Values[i]
					}
				}
			}
		}
	}
	return nil
}

// field returns the expression that a function assigns to a field, or nil.
func (s source) field(function, field string) (found ast.Expr) {
	for _, f := range s {
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				return function == "*" || n.Name.Name == function
			case *ast.GenDecl:
				return false
			case *ast.KeyValueExpr:
				if key, ok := n.Key.(*ast.Ident); ok && key.Name == field {
					found = n.Value
				}
			case *ast.AssignStmt:
				if to, ok := n.Lhs[0].(*ast.SelectorExpr); ok && to.Sel.Name == field {
					found = n.Rhs[0]
				}
			}
			return true
		})
	}
	return found
}

var durations = map[string]time.Duration{"Millisecond": time.Millisecond, "Second": time.Second, "Minute": time.Minute, "Hour": time.Hour}

func (s source) evaluate(e ast.Expr) constant.Value {
	switch e := e.(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(e.Value, e.Kind, 0)
	case *ast.ParenExpr:
		return s.evaluate(e.X)
	case *ast.Ident:
		return s.evaluate(s.constant(e.Name))
	case *ast.SelectorExpr:
		if d, ok := durations[e.Sel.Name]; ok {
			return constant.MakeInt64(int64(d))
		}
		if n, err := figureAt("base/limits." + e.Sel.Name); err == nil {
			return constant.MakeInt64(n)
		}
	case *ast.BinaryExpr:
		x, y := s.evaluate(e.X), s.evaluate(e.Y)
		if e.Op != token.SHL {
			return constant.ToInt(constant.BinaryOp(x, e.Op, y))
		}
		if by, ok := constant.Uint64Val(y); ok {
			return constant.Shift(x, e.Op, uint(by))
		}
	}
	return constant.MakeUnknown()
}
