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

var update = flag.Bool("update", false, "rewrite "+golden)

const (
	root   = "../.."
	golden = "testdata/formats.txt"
)

// source is a directory that declares formats. It includes all subdirectories that are not sources
// themselves.
type source struct {
	dir   string
	tags  []string // struct tags that mark an encoded field
	enums bool     // whether constants declared with iota are encoded
	only  []string // if set, other struct types are ignored
}

// sources lists where formats are declared. The test parses the source code because many of the
// types are unexported.
var sources = []source{
	{dir: "fsm/command", tags: []string{"msg"}, enums: true},
	{dir: "api/job", tags: []string{"msg"}, enums: true},
	{dir: "internal/model", tags: []string{"msg"}, enums: true},
	{dir: "fsm", tags: []string{"msg", "json"}},
	{dir: "internal/wire", tags: []string{"msg"}}, // nodes relay agent messages to each other
	{dir: "agentconn/relay", tags: []string{"msg", "json"}},
	{dir: "cluster", tags: []string{"msg", "json"}},
	{dir: "server", tags: []string{"msg", "json"}},
	// Nodes also send these API types to each other.
	{dir: "api", tags: []string{"json"}, only: []string{"Member", "Memory", "Server", "SnapshotProgress", "Verification"}},
}

// formats is the version line followed by one line for each encoded field, enum value and method.
type formats struct {
	version string
	lines   []string
}

func readFormats(t *testing.T) formats {
	t.Helper()
	var f formats
	var protocol string
	for _, src := range sources {
		err := filepath.WalkDir(filepath.Join(root, src.dir), func(path string, _ fs.DirEntry, err error) error {
			if slices.ContainsFunc(sources, func(s source) bool { return s.dir != src.dir && path == filepath.Join(root, s.dir) }) {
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
					if src.only == nil || slices.Contains(src.only, node.Name.Name) {
						f.addFields(file.Name.Name, node, src.tags)
					}
				case *ast.GenDecl:
					if src.enums {
						f.addEnum(file.Name.Name, node)
					}
				case *ast.ValueSpec:
					if name := node.Names[0].Name; name == "NodeProtocol" {
						protocol = types.ExprString(node.Values[0])
					} else if strings.HasPrefix(strings.ToLower(name), "method") && len(node.Values) == 1 {
						f.lines = append(f.lines, "method "+types.ExprString(node.Values[0]))
					}
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	schemas, err := os.ReadDir(filepath.Join(root, "fsm", "schema", "migrations"))
	if err != nil || protocol == "" {
		t.Fatalf("cannot read the versions: NodeProtocol is %q, error %v", protocol, err)
	}
	f.version = fmt.Sprintf("cluster version %d, node protocol %s", len(schemas), protocol)
	slices.Sort(f.lines)
	return f
}

func (f *formats) addFields(pkg string, spec *ast.TypeSpec, keys []string) {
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

func (f *formats) addEnum(pkg string, decl *ast.GenDecl) {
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

// diff lists the lines that were removed from old or added to it.
func (f *formats) diff(old []string) string {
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
	text, err := os.ReadFile(golden)
	if err != nil && (!*update || !errors.Is(err, fs.ErrNotExist)) {
		t.Fatal(err)
	}
	recorded := strings.Split(strings.TrimSpace(string(text)), "\n")
	switch diff := current.diff(recorded[1:]); {
	case recorded[0] == current.version && diff != "":
		t.Fatalf("formats changed without a new version (%s); see docs/compatibility.md:\n%s", current.version, diff)
	case *update:
		if err := os.WriteFile(golden, []byte(current.version+"\n"+strings.Join(current.lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	case recorded[0] != current.version:
		t.Fatalf("%s records %q, but this build has %q; run `go test ./internal/compat -update`", golden, recorded[0], current.version)
	}
}
