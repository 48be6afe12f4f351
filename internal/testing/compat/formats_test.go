package compat

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	repoRoot    = "../../.."
	formatsFile = "formats.txt"
)

// renamedIdentifiers maps Go identifiers in the released listings to their current names. Never use it for
// a number, a tag or a stored name.
var renamedIdentifiers = strings.NewReplacer()

// formatSource is a package that declares part of a format. The test parses the source code because many
// of the declarations are unexported.
type formatSource struct {
	dir       string   // a final "/..." includes the subdirectories
	tags      []string // list the struct fields that have one of these tags
	onlyTypes []string // if set, other struct types are ignored
	numbers   bool     // list the enumerations, and the constants that match formatNumberPattern
	names     bool     // list the names of files, objects and keys
	paths     bool     // also list the strings that are passed to filepath.Join
	onlyFile  string   // if set, other files are ignored
}

var formatSources = []formatSource{
	{dir: "api/job", tags: []string{"msg"}, numbers: true},
	{dir: "internal/model", tags: []string{"msg"}, numbers: true},
	{dir: "internal/fact"},
	{dir: "internal/shared/wire", tags: []string{"msg"}, numbers: true},
	{dir: "fsm/...", tags: []string{"msg", "json"}},
	{dir: "agentconn/relay", tags: []string{"msg", "json"}},
	{dir: "cluster/...", tags: []string{"msg", "json"}},
	{dir: "server/internal/datadir", tags: []string{"json"}, numbers: true, names: true, paths: true},
	{dir: "cli/internal/filewatch", onlyFile: "history.go", tags: []string{"json"}},
	// Nodes also send these API types to each other.
	{dir: "api", tags: []string{"json"}, onlyTypes: []string{"Member", "Memory", "Server", "SnapshotProgress", "Verification"}},

	{dir: "cluster/link", numbers: true},
	{dir: "fsm/command", numbers: true},
	{dir: "fsm/feed", numbers: true},
	{dir: "fsm/internal/expiry", numbers: true},
	{dir: "fsm/internal/requestlog", numbers: true},
	{dir: "internal/overload/disk", numbers: true},

	{dir: "cluster/backup/...", names: true},
	{dir: "cluster/bootstrap", numbers: true, names: true},
	{dir: "cluster/logstore", names: true},
	{dir: "cluster/port", onlyFile: "config.go", names: true},
	{dir: "fsm/database", onlyFile: "generation.go", names: true},
	{dir: "fsm/database", onlyFile: "quarantine.go", names: true},
	{dir: "fsm/record", names: true},
	{dir: "internal/shared/atomicfs", onlyFile: "atomicfs.go", names: true, paths: true},
	{dir: "sdk/go/agent", onlyFile: "spool.go", names: true, paths: true},
}

var (
	formatNumberPattern = regexp.MustCompile(`Format(Byte|Version)$|^(file|layout|Protocol)Version$|^(encoding|field)[A-Z]`)
	// optionGroupPattern matches the unions of model.OptionSet's members, which may grow. The members are listed.
	optionGroupPattern = regexp.MustCompile(`^[A-Z][a-z]+Options$`)
	// ignoredTypes are the integer types that are quantities, or whose values never leave the process.
	ignoredTypes = []string{"Duration", "Time", "WriteAllowance", "class", "JobAction", "RolloutEvent", "RouteMask", "RunPhaseEvent"}
)

// formatListing describes the formats in a source tree, with one line for each encoded field, number,
// name, fact and method.
type formatListing struct {
	version  string
	lines    []string
	protocol string
	counted  []string // the listed constants that are declared with iota
}

func readFormats(t *testing.T, root string) *formatListing {
	t.Helper()
	f := new(formatListing)
	for _, src := range formatSources {
		dir, isRecursive := strings.CutSuffix(src.dir, "/...")
		check(t, fs.WalkDir(os.DirFS(root), dir, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil || !entry.IsDir():
				return err
			case name != dir && !isRecursive, strings.HasSuffix(name, "test"):
				return fs.SkipDir
			}
			f.addPackage(t, filepath.Join(root, name), src)
			return nil
		}))
	}

	schemas, err := os.ReadDir(filepath.Join(root, "fsm/schema/migrations"))
	if err != nil || f.protocol == "" {
		t.Fatalf("cannot read the versions: NodeProtocol is %q, error %v", f.protocol, err)
	}
	f.version = fmt.Sprintf("cluster version %d, node protocol %s", len(schemas), f.protocol)
	slices.Sort(f.lines)
	f.lines = slices.Compact(f.lines)
	return f
}

func (f *formatListing) addPackage(t *testing.T, dir string, src formatSource) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	check(t, err)
	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range paths {
		isOtherFile := src.onlyFile != "" && filepath.Base(name) != src.onlyFile
		if isOtherFile || strings.HasSuffix(name, "_test.go") || strings.HasSuffix(name, "_gen.go") {
			continue
		}
		file, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
		check(t, err)
		files = append(files, file)
	}

	// The imports are missing, but no listed constant depends on them.
	info := &types.Info{Defs: map[*ast.Ident]types.Object{}}
	checker := types.Config{IgnoreFuncBodies: true, Error: func(error) {}}
	_, _ = checker.Check(path.Base(dir), fset, files, info)

	for _, file := range files {
		pkg := file.Name.Name
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.TypeSpec:
				if src.onlyTypes == nil || slices.Contains(src.onlyTypes, node.Name.Name) {
					f.addFields(pkg, node, src.tags)
				}
			case *ast.ValueSpec:
				f.addProtocolValue(pkg, node)
				if src.numbers {
					f.addNumber(pkg, node, info.Defs[node.Names[0]])
				}
			}
			if src.declaresNames(node, info) {
				f.addNames(pkg, node)
			}
		}
	}
}

func (f *formatListing) addf(format string, args ...any) {
	f.lines = append(f.lines, fmt.Sprintf(format, args...))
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
				f.addf("%s.%s %s:%q %s", pkg, spec.Name, key, name, types.ExprString(field.Type))
				break
			}
		}
	}
}

// addProtocolValue records spec if it declares the node protocol, an RPC method or a fact.
func (f *formatListing) addProtocolValue(pkg string, spec *ast.ValueSpec) {
	if len(spec.Values) != 1 {
		return
	}
	name, value := spec.Names[0].Name, types.ExprString(spec.Values[0])
	switch {
	case name == "NodeProtocol":
		f.protocol = value
	case strings.HasPrefix(strings.ToLower(name), "method"):
		f.addf("method %s", value)
	case pkg == "fact":
		f.addf("fact %s", value)
	}
}

func (f *formatListing) addNumber(pkg string, spec *ast.ValueSpec, object types.Object) {
	c, ok := object.(*types.Const)
	if !ok || c.Val().Kind() != constant.Int || c.Name() == "kindEnd" {
		return
	}
	if optionGroupPattern.MatchString(c.Name()) {
		return
	}
	named, isNamed := c.Type().(*types.Named)
	isEnum := isNamed && !slices.Contains(ignoredTypes, named.Obj().Name())
	if !isEnum && !formatNumberPattern.MatchString(c.Name()) {
		return
	}

	f.addf("%s.%s = %s", pkg, c.Name(), c.Val())
	if len(spec.Values) == 0 || strings.Contains(types.ExprString(spec.Values[0]), "iota") {
		f.counted = append(f.counted, pkg+"."+c.Name())
	}
}

// declaresNames reports whether node is a package-level value, a call that builds a path, or a function
// that builds a name.
func (src formatSource) declaresNames(node ast.Node, info *types.Info) bool {
	switch node := node.(type) {
	case *ast.ValueSpec:
		return src.names && info.Defs[node.Names[0]] != nil
	case *ast.CallExpr:
		return src.paths && types.ExprString(node.Fun) == "filepath.Join"
	case *ast.FuncDecl:
		return src.names && (strings.HasSuffix(node.Name.Name, "Name") || node.Name.Name == "label")
	}
	return false
}

// addNames lists the strings in root, except for sentences.
func (f *formatListing) addNames(pkg string, root ast.Node) {
	for node := range ast.Preorder(root) {
		if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING && !strings.Contains(literal.Value, " ") {
			f.addf("%s name %s", pkg, literal.Value)
		}
	}
}

func (f *formatListing) String() string { return f.version + "\n" + strings.Join(f.lines, "\n") + "\n" }

// without returns the lines that are not among the others.
func without(lines, others []string) string {
	present := map[string]bool{}
	for _, line := range others {
		present[line] = true
	}
	return strings.Join(slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return present[line] }), "\n")
}

// TestReleasedFormatsAreKept checks that formats only grow, and only with a new version.
func TestReleasedFormatsAreKept(t *testing.T) {
	current := readFormats(t, repoRoot)
	if len(current.counted) > 0 {
		t.Errorf("write out the values of %v, because iota renumbers them when a constant is deleted; "+
			"if they are never stored or sent, add their type to ignoredTypes", current.counted)
	}

	forEachRelease(t, formatsFile, func(t *testing.T, release string) {
		text := renamedIdentifiers.Replace(string(readFile(t, filepath.Join(release, formatsFile))))
		released := strings.Split(strings.TrimSpace(text), "\n")
		if removed := without(released[1:], current.lines); removed != "" {
			t.Errorf("these parts of a released format were changed or removed; see docs/internals/compatibility.md:\n%s", removed)
		}
		if added := without(current.lines, released[1:]); added != "" && released[0] == current.version {
			t.Errorf("these additions need a version after the released %s; see docs/internals/compatibility.md:\n%s", current.version, added)
		}
	})
}
