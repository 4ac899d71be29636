package client

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestExposedTypesHavePublicNames follows the exported names of the package through their fields,
// methods, parameters and results. An application must be able to name each type on the way.
func TestExposedTypesHavePublicNames(t *testing.T) {
	scope := compiledPackage(t).Scope()
	w := typeWalker{t: t, public: map[*types.TypeName]bool{}, seen: map[*types.Named]bool{}}
	var exported []types.Object
	for _, name := range scope.Names() {
		if token.IsExported(name) {
			exported = append(exported, scope.Lookup(name))
		}
	}
	for _, o := range exported {
		if _, isType := o.(*types.TypeName); !isType {
			continue
		}
		if named, ok := types.Unalias(o.Type()).(*types.Named); ok {
			w.public[named.Obj()] = true
		}
	}
	for _, o := range exported {
		w.walk(o.Name(), o.Type())
	}
}

// compiledPackage returns the types of this package, without those of its tests.
func compiledPackage(t *testing.T) *types.Package {
	pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		list := exec.CommandContext(t.Context(), "go", "list", "-export", "-f", "{{.Export}}", path)
		list.Env, list.Stderr = append(os.Environ(), "CGO_ENABLED=0"), t.Output()
		file, err := list.Output()
		if err != nil {
			return nil, err
		}
		return os.Open(strings.TrimSpace(string(file)))
	}).Import(modulePath + "/client")
	if err != nil {
		t.Fatal(err)
	}
	return pkg
}

const modulePath = "github.com/quorate/quorate"

// A typeWalker reports the types of this module that have no public name.
type typeWalker struct {
	t      *testing.T
	public map[*types.TypeName]bool // the types that this package declares or aliases
	seen   map[*types.Named]bool
}

// walk checks a type, which an application reaches through the expression path.
func (w typeWalker) walk(path string, typ types.Type) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		w.walkNamed(path, typ)
	case *types.Struct:
		for field := range typ.Fields() {
			if field.Exported() || field.Embedded() {
				w.walk(path+"."+field.Name(), field.Type())
			}
		}
	case *types.Interface:
		for method := range typ.Methods() {
			w.walkMethod(path, method)
		}
	case *types.Signature:
		for _, tuple := range []*types.Tuple{typ.Params(), typ.Results()} {
			for v := range tuple.Variables() {
				w.walk(path, v.Type())
			}
		}
	case *types.Map:
		w.walk(path, typ.Key())
		w.walk(path, typ.Elem())
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		w.walk(path, typ.Elem())
	}
}

func (w typeWalker) walkNamed(path string, typ *types.Named) {
	if w.seen[typ] {
		return
	}
	w.seen[typ] = true
	for argument := range typ.TypeArgs().Types() {
		w.walk(path, argument)
	}
	if pkg := typ.Obj().Pkg(); pkg == nil || !strings.HasPrefix(pkg.Path(), modulePath+"/") {
		return
	}
	if !w.public[typ.Obj()] {
		w.t.Errorf("%s exposes %s, which an application cannot name: add an alias to aliases.go", path, typ)
	}
	w.walk(path, typ.Underlying())
	for method := range typ.Methods() {
		w.walkMethod(path, method)
	}
}

func (w typeWalker) walkMethod(path string, method *types.Func) {
	if method.Exported() {
		w.walk(path+"."+method.Name(), method.Type())
	}
}
