package layering

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"strings"
	"testing"
)

// commandKindsFile has a table whose rows end with a cluster version.
const commandKindsFile = "fsm/command/kinds.go"

// clusterVersionPattern matches the expressions that hold a cluster version.
var clusterVersionPattern = regexp.MustCompile(`(?i)(schema|cluster)Version(\(.*\))?$`)

// findUnnamedGates returns a message for each number that is compared with a cluster version, or used as a
// minimum one. Zero is allowed, because it stands for no version.
func findUnnamedGates(file string, f *ast.File) (bad []string) {
	check := func(owner string, value ast.Expr) {
		number, isLiteral := ast.Unparen(value).(*ast.BasicLit)
		if isLiteral && number.Kind == token.INT && number.Value != "0" && clusterVersionPattern.MatchString(owner) {
			bad = append(bad, fmt.Sprintf("%s uses the number %s with %s; name the feature in internal/gate", file, number.Value, owner))
		}
	}

	for n := range ast.Preorder(f) {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if n.Op.Precedence() == token.EQL.Precedence() {
				check(types.ExprString(n.X), n.Y)
				check(types.ExprString(n.Y), n.X)
			}
		case *ast.KeyValueExpr:
			key := types.ExprString(n.Key)
			check(key, n.Value)
			if row, ok := n.Value.(*ast.CompositeLit); ok && file == commandKindsFile && strings.HasPrefix(key, "Kind") {
				// A command of the first version needs no gate.
				if version := row.Elts[len(row.Elts)-1]; types.ExprString(version) != "1" {
					check("minSchemaVersion", version)
				}
			}
		case *ast.FuncDecl:
			for inner := range ast.Preorder(n) {
				if ret, ok := inner.(*ast.ReturnStmt); ok && len(ret.Results) == 1 {
					check(n.Name.Name, ret.Results[0])
				}
			}
		}
	}
	return bad
}

func TestVersionGatesAreNamed(t *testing.T) {
	for name, f := range parsePackages(t, func(listedPackage) bool { return true }) {
		for _, problem := range findUnnamedGates(name, f) {
			t.Error(problem)
		}
	}
}

func TestFindUnnamedGates(t *testing.T) {
	for source, want := range map[string]int{
		"var _ = a.SchemaVersion >= gate.Locks":        0,
		"var _ = a.PendingSchemaVersion == 0":          0,
		"var _ = schemaVersion + 1":                    0,
		"var _ = w.Version > 1":                        0,
		"var _ = a.SchemaVersion >= 2":                 1,
		"var _ = 3 > m.SchemaVersion()":                1,
		"var _ = clusterVersion < 2":                   1,
		"var _ = kindInfo{minSchemaVersion: 3}":        1,
		"var _ = table{KindA: {\"a\", class, 3}}":      1,
		"func (C) MinSchemaVersion() int { return 2 }": 1,
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "p.go", "package p; "+source, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := findUnnamedGates(commandKindsFile, f); len(got) != want {
			t.Errorf("%s: got %q, want %d problems", source, got, want)
		}
	}
}
