package layering

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// isPublicAPI reports whether programs outside this module are meant to import the package.
func isPublicAPI(rel string) bool {
	return slices.Contains([]string{"server", "server/builtin", "server/servertest", "server/workflowtest"}, rel) ||
		(strings.HasPrefix(rel+"/", "api/") || strings.HasPrefix(rel, "sdk/go/")) && !isInternalPath(rel)
}

func isInternalPath(importPath string) bool {
	return strings.Contains("/"+importPath+"/", "/internal/")
}

// TestPublicAPINamesNoInternalTypes checks that no exported field, parameter or result has a type
// from an internal package, which other modules could not refer to. To expose an internal type,
// declare an alias for it and use the alias.
func TestPublicAPINamesNoInternalTypes(t *testing.T) {
	fset := token.NewFileSet()
	for _, p := range listPackages(t) {
		if !isPublicAPI(p.relativePath()) {
			continue
		}
		for _, name := range p.GoFiles {
			if p.relativePath() == "server" && name == "simulated.go" {
				continue // this file declares NewSimulated, which is not part of the supported API
			}
			file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, use := range exportedInternalTypes(file) {
				t.Errorf("%s: the exported API uses the internal type %s.%s", fset.Position(use.Pos()), use.X, use.Sel)
			}
		}
	}
}

// TestPublicAPIHasNoMessagePackMethods keeps the storage encoding out of the compatibility promise.
func TestPublicAPIHasNoMessagePackMethods(t *testing.T) {
	for _, p := range listPackages(t) {
		if isPublicAPI(p.relativePath()) && slices.Contains(p.Imports, "github.com/tinylib/msgp/msgp") {
			t.Errorf("%s imports msgp; encode public types through internal/shared/jobcodec", p.relativePath())
		}
	}
}

// exportedInternalTypes returns each place where a file's exported declarations refer to an
// internal package. It ignores type alias declarations.
func exportedInternalTypes(file *ast.File) (uses []*ast.SelectorExpr) {
	internal := map[string]bool{}
	for _, spec := range file.Imports {
		importPath := strings.Trim(spec.Path.Value, `"`)
		name := path.Base(importPath)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		internal[name] = isInternalPath(importPath)
	}
	ast.FileExports(file)
	var visit func(ast.Node) bool
	visit = func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.FuncDecl:
			if n.Recv == nil || ast.IsExported(receiverTypeName(n.Recv.List[0].Type)) {
				ast.Inspect(n.Type, visit)
			}
			return false
		case *ast.ValueSpec:
			if n.Type != nil {
				ast.Inspect(n.Type, visit)
			}
			return false
		case *ast.TypeSpec:
			return !n.Assign.IsValid()
		case *ast.SelectorExpr:
			if pkg, ok := n.X.(*ast.Ident); ok && internal[pkg.Name] {
				uses = append(uses, n)
			}
		}
		return true
	}
	ast.Inspect(file, visit)
	return uses
}

// receiverTypeName returns T for the receivers T, *T and *T[P].
func receiverTypeName(receiver ast.Expr) string {
	for node := range ast.Preorder(receiver) {
		if name, ok := node.(*ast.Ident); ok {
			return name.Name
		}
	}
	return ""
}
