package layering

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// findHiddenEffects returns a message for each assignment of three or more values, and for each if or
// switch whose header has a statement other than a declaration.
func findHiddenEffects(fset *token.FileSet, f *ast.File) (bad []string) {
	report := func(n ast.Node, fix string) {
		bad = append(bad, fmt.Sprintf("%s: %s", fset.Position(n.Pos()), fix))
	}
	checkHeader := func(init ast.Stmt) {
		assign, isAssign := init.(*ast.AssignStmt)
		declares := isAssign && assign.Tok == token.DEFINE
		if init != nil && !declares {
			report(init, "move this statement out of the header, to its own line")
		}
	}
	for n := range ast.Preorder(f) {
		switch n := n.(type) {
		case *ast.AssignStmt:
			if len(n.Rhs) > 2 {
				report(n, "assign these values in separate statements")
			}
		case *ast.IfStmt:
			checkHeader(n.Init)
		case *ast.SwitchStmt:
			checkHeader(n.Init)
		case *ast.TypeSwitchStmt:
			checkHeader(n.Init)
		}
	}
	return bad
}

// TestStatementsHaveOneEffect walks the directories instead of listing packages, so that it covers all
// modules and operating systems. Tests and generated files are exempt.
func TestStatementsHaveOneEffect(t *testing.T) {
	err := fs.WalkDir(os.DirFS(repoRoot), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := name != "." && strings.HasPrefix(d.Name(), ".")
		if d.IsDir() && (hidden || d.Name() == "node_modules" || d.Name() == "testdata") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, filepath.Join(repoRoot, name), nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		if !ast.IsGenerated(f) {
			for _, problem := range findHiddenEffects(fset, f) {
				t.Error(problem)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestFindHiddenEffects(t *testing.T) {
	for statement, want := range map[string]int{
		"a, b = b, a":                     0,
		"a, b, err := f()":                0,
		"if err := f(); err != nil {}":    0,
		"a, b, c = 0, 0, nil":             1,
		"if err = f(); err != nil {}":     1,
		"if ok {} else if n++; n == 1 {}": 1,
		"switch f(); {}":                  1,
		"switch v = f(v); v.(type) {}":    1,
	} {
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, "p.go", "package p; func _() {"+statement+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := findHiddenEffects(fset, f); len(got) != want {
			t.Errorf("%s: got %q, want %d problems", statement, got, want)
		}
	}
}
