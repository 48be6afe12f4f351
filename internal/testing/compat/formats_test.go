package compat

import (
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var updateGolden = flag.Bool("update", false, "rewrite "+goldenFile)

const (
	repoRoot   = "../../.."
	goldenFile = "testdata/formats.txt"
)

// formatSource is a directory of Go files that declare serialized types. It covers its
// subdirectories too, except for any that have their own formatSource.
type formatSource struct {
	dir          string
	structTags   []string // struct tags that mark an encoded field
	includeEnums bool     // whether to also list the constants that are declared with iota
	onlyTypes    []string // if set, other struct types are ignored
}

// formatSources lists where formats are declared. The test parses the source code because many of the
// types are unexported.
var formatSources = []formatSource{
	{dir: "fsm/command", structTags: []string{"msg"}, includeEnums: true},
	{dir: "api/job", structTags: []string{"msg"}, includeEnums: true},
	{dir: "internal/model", structTags: []string{"msg"}, includeEnums: true},
	{dir: "internal/fact"},
	{dir: "fsm", structTags: []string{"msg", "json"}},
	{dir: "internal/shared/wire", structTags: []string{"msg"}}, // nodes relay agent messages to each other
	{dir: "agentconn/relay", structTags: []string{"msg", "json"}},
	{dir: "cluster", structTags: []string{"msg", "json"}},
	{dir: "server", structTags: []string{"msg", "json"}},
	// Nodes also send these API types to each other.
	{dir: "api", structTags: []string{"json"}, onlyTypes: []string{"Member", "Memory", "Server", "SnapshotProgress", "Verification"}},
}

// formatListing describes the encoded formats. It consists of a version line, followed by one line
// for each encoded field, enum value and method.
type formatListing struct {
	version string
	lines   []string
}

func readFormats(t *testing.T) formatListing {
	t.Helper()
	var f formatListing
	var protocol string
	for _, src := range formatSources {
		err := filepath.WalkDir(filepath.Join(repoRoot, src.dir), func(path string, _ fs.DirEntry, err error) error {
			if slices.ContainsFunc(formatSources, func(s formatSource) bool { return s.dir != src.dir && path == filepath.Join(repoRoot, s.dir) }) {
				return fs.SkipDir
			}
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, "_gen.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for node := range ast.Preorder(file) {
				switch node := node.(type) {
				case *ast.TypeSpec:
					if src.onlyTypes == nil || slices.Contains(src.onlyTypes, node.Name.Name) {
						f.addFields(file.Name.Name, node, src.structTags)
					}
				case *ast.GenDecl:
					if src.includeEnums {
						f.addEnum(file.Name.Name, node)
					}
				case *ast.ValueSpec:
					if name := node.Names[0].Name; name == "NodeProtocol" {
						protocol = types.ExprString(node.Values[0])
					} else if strings.HasPrefix(strings.ToLower(name), "method") && len(node.Values) == 1 {
						f.lines = append(f.lines, "method "+types.ExprString(node.Values[0]))
					} else if file.Name.Name == "fact" && len(node.Values) == 1 {
						f.lines = append(f.lines, "fact "+types.ExprString(node.Values[0]))
					}
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	schemas, err := os.ReadDir(filepath.Join(repoRoot, "fsm", "schema", "migrations"))
	if err != nil || protocol == "" {
		t.Fatalf("cannot read the versions: NodeProtocol is %q, error %v", protocol, err)
	}
	f.version = fmt.Sprintf("cluster version %d, node protocol %s", len(schemas), protocol)
	slices.Sort(f.lines)
	return f
}

func (f *formatListing) addFields(pkg string, spec *ast.TypeSpec, keys []string) {
	structType, ok := spec.Type.(*ast.StructType)
	if !ok {
		return
	}
	for _, field := range structType.Fields.List {
		if field.Tag == nil {
			continue
		}
		tag, _ := strconv.Unquote(field.Tag.Value) // the parser has checked the syntax
		for _, key := range keys {
			if name, ok := reflect.StructTag(tag).Lookup(key); ok {
				f.lines = append(f.lines, fmt.Sprintf("%s.%s %s:%q %s", pkg, spec.Name, key, name, types.ExprString(field.Type)))
				break
			}
		}
	}
}

func (f *formatListing) addEnum(pkg string, decl *ast.GenDecl) {
	if decl.Tok != token.CONST || len(decl.Specs) == 0 {
		return
	}
	first := decl.Specs[0].(*ast.ValueSpec)
	if !strings.Contains(types.ExprString(first.Values[0]), "iota") {
		return
	}
	for i, spec := range decl.Specs {
		f.lines = append(f.lines, fmt.Sprintf("%s.%s iota=%d", pkg, spec.(*ast.ValueSpec).Names[0], i))
	}
}

// diff compares f with the old lines. It returns the removed lines, marked with "-", followed by
// the added lines, marked with "+".
func (f *formatListing) diff(old []string) string {
	var b strings.Builder
	list := func(sign string, lines, others []string) {
		for _, line := range lines {
			if _, found := slices.BinarySearch(others, line); !found {
				fmt.Fprintln(&b, sign, line)
			}
		}
	}
	list("-", old, f.lines)
	list("+", f.lines, old)
	return b.String()
}

func TestFormatsChangeOnlyWithVersion(t *testing.T) {
	current := readFormats(t)
	text, err := os.ReadFile(goldenFile)
	if err != nil && (!*updateGolden || !errors.Is(err, fs.ErrNotExist)) {
		t.Fatal(err)
	}
	recorded := strings.Split(strings.TrimSpace(string(text)), "\n")
	switch diff := current.diff(recorded[1:]); {
	case recorded[0] == current.version && diff != "":
		t.Fatalf("formats changed without a new version (%s); see docs/internals/compatibility.md:\n%s", current.version, diff)
	case *updateGolden:
		if err := os.WriteFile(goldenFile, []byte(current.version+"\n"+strings.Join(current.lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	case recorded[0] != current.version:
		t.Fatalf("%s records %q, but this build has %q; run `go test ./internal/testing/compat -update`", goldenFile, recorded[0], current.version)
	}
}
