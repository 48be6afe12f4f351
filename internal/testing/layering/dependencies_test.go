package layering

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// modFile holds the fields of the `go mod edit -json` output that these tests use.
type modFile struct {
	Require []struct {
		Path     string
		Indirect bool
	}
	Tool    []struct{ Path string }
	Replace []struct{ Old struct{ Path string } }
	Exclude []struct{ Path string }
}

// dependencyRowPattern matches a table row in docs/internals/dependencies.md. A row has the
// dependency's name in backquotes and two non-empty cells that state its purpose and why it was
// chosen.
var dependencyRowPattern = regexp.MustCompile("(?m)^\\| `([^`]+)` \\|[^|]*[^|\\s][^|]*\\|[^|]*[^|\\s][^|]*\\|$")

// packageJSON holds the dependencies from a package.json file.
type packageJSON struct {
	Dependencies, DevDependencies map[string]string
}

var (
	// pythonDependenciesPattern matches the dependency list in pyproject.toml. pythonPackagePattern
	// matches a package name in that list.
	pythonDependenciesPattern = regexp.MustCompile(`(?ms)^dependencies = \[(.*?)^\]`)
	pythonPackagePattern      = regexp.MustCompile(`"([A-Za-z0-9._-]+)`)
)

// checkDependenciesDocumented returns a message for each dependency that has no row in doc, and for
// each row that matches no dependency.
func checkDependenciesDocumented(doc string, mod, tools modFile, node packageJSON, python []string) []string {
	var bad []string
	var documented []string
	for _, m := range dependencyRowPattern.FindAllStringSubmatch(doc, -1) {
		documented = append(documented, m[1])
	}
	want := func(path, description string) {
		if !slices.Contains(documented, path) {
			bad = append(bad, fmt.Sprintf("docs/internals/dependencies.md: add a row \"| `%s` | purpose | reason for choosing it |\" for this %s", path, description))
		}
	}
	var known []string
	for _, r := range mod.Require {
		known = append(known, r.Path)
		if !r.Indirect && !isInModule(r.Path) {
			want(r.Path, "requirement in go.mod")
		}
	}
	for _, r := range mod.Replace {
		known = append(known, r.Old.Path)
		want(r.Old.Path, "replace directive in go.mod")
	}
	for _, r := range mod.Exclude {
		known = append(known, r.Path)
		want(r.Path, "exclude directive in go.mod")
	}
	for _, r := range tools.Tool {
		known = append(known, r.Path)
		want(r.Path, "tool in tools.mod")
	}
	// Every direct requirement in tools.mod must be documented, because one of our scripts imports
	// it. Skip the indirect requirements, which are the dependencies of the tools themselves.
	for _, r := range tools.Require {
		if !r.Indirect {
			known = append(known, r.Path)
			want(r.Path, "requirement in tools.mod")
		}
	}
	for _, list := range []map[string]string{node.Dependencies, node.DevDependencies} {
		for _, name := range slices.Sorted(maps.Keys(list)) {
			known = append(known, name)
			want(name, "dependency in a package.json file")
		}
	}
	for _, name := range python {
		known = append(known, name)
		want(name, "dependency in sdk/python/pyproject.toml")
	}
	for _, path := range documented {
		if !slices.Contains(known, path) {
			bad = append(bad, fmt.Sprintf("docs/internals/dependencies.md: %s is not a dependency in go.mod, tools.mod, "+
				"a package.json file or sdk/python/pyproject.toml; delete its row", path))
		}
	}
	return bad
}

func readModFile(t *testing.T, name string) modFile {
	t.Helper()
	// The go test cache does not track files that a subprocess reads. Stat the file here, so that a
	// change to the file invalidates the cached test result.
	if _, err := os.Stat(filepath.Join(repoRoot, name)); err != nil {
		t.Fatal(err)
	}
	var m modFile
	if err := json.Unmarshal(runGoCommand(t, "mod", "edit", "-json", name), &m); err != nil {
		t.Fatalf("read %s: %v", name, err)
	}
	return m
}

func TestEveryDependencyIsDocumented(t *testing.T) {
	doc, err := os.ReadFile(filepath.Join(repoRoot, "docs", "internals", "dependencies.md"))
	if err != nil {
		t.Fatal(err)
	}
	tools := readModFile(t, "tools.mod")
	if len(tools.Tool) == 0 {
		t.Error("tools.mod declares no tools")
	}
	tools.Tool = append(tools.Tool, readModFile(t, "scripts/apicheck/apicheck.mod").Tool...)
	text, err := os.ReadFile(filepath.Join(repoRoot, "sdk", "node", "package.json"))
	if err != nil {
		t.Fatal(err)
	}
	var node packageJSON
	if err := json.Unmarshal(text, &node); err != nil {
		t.Fatalf("read sdk/node/package.json: %v", err)
	}
	if len(node.Dependencies) != 3 {
		t.Errorf("the Node.js SDK has %d runtime dependencies, want 3, because every user has to install them", len(node.Dependencies))
	}
	if text, err = os.ReadFile(filepath.Join(repoRoot, "httpapi", "dashboard", "package.json")); err != nil {
		t.Fatal(err)
	}
	// Unmarshaling into the same value merges the dependencies of all package.json files.
	if err := json.Unmarshal(text, &node); err != nil {
		t.Fatalf("read the dashboard's package.json: %v", err)
	}
	if text, err = os.ReadFile(filepath.Join(repoRoot, "scripts", "typegen", "package.json")); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &node); err != nil {
		t.Fatalf("read scripts/typegen/package.json: %v", err)
	}
	for _, sentence := range checkDependenciesDocumented(string(doc), readModFile(t, "go.mod"), tools, node, readPythonDependencies(t)) {
		t.Error(sentence)
	}
}

// readPythonDependencies returns the names of the Python SDK's dependencies.
func readPythonDependencies(t *testing.T) (names []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repoRoot, "sdk", "python", "pyproject.toml"))
	if err != nil {
		t.Fatal(err)
	}
	list := pythonDependenciesPattern.FindSubmatch(text)
	if list == nil {
		t.Fatal("sdk/python/pyproject.toml has no list of dependencies")
	}
	for _, m := range pythonPackagePattern.FindAllSubmatch(list[1], -1) {
		names = append(names, string(m[1]))
	}
	if len(names) != 3 {
		t.Errorf("the Python SDK depends on %q, want exactly three dependencies, because every user has to install them", names)
	}
	return names
}

func TestUndocumentedDependencyIsDetected(t *testing.T) {
	var mod, tools modFile
	err := json.Unmarshal([]byte(`{
		"Require": [{"Path":"example.org/used"},{"Path":"example.org/below","Indirect":true}],
		"Replace": [{"Old":{"Path":"example.org/below"}}]
	}`), &mod)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(`{
		"Tool": [{"Path":"example.org/cmd/tool"}],
		"Require": [{"Path":"example.org/script"},{"Path":"example.org/cmd","Indirect":true}]
	}`), &tools); err != nil {
		t.Fatal(err)
	}
	const full = "| `example.org/used` | our own | better |\n| `example.org/below` | the newer | it builds |\n| `example.org/cmd/tool` | eyes | tireless |\n" +
		"| `example.org/script` | pencils | draws |\n| `sockets` | our own | kept |\n| `types` | guesses | exact |\n| `frames` | bytes | read |\n"
	node := packageJSON{map[string]string{"sockets": "1"}, map[string]string{"types": "1"}}
	tests := []struct {
		name string
		doc  string
		want int
	}{
		{"complete", full, 0},
		{"empty", "", 7},
		{"row without a reason", "| `example.org/used` | our own |  |\n" + full[len("| `example.org/used` | our own | better |\n"):], 1},
		{"row without a dependency", full + "| `example.org/gone` | our own | better |\n", 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := checkDependenciesDocumented(tt.doc, mod, tools, node, []string{"frames"}); len(got) != tt.want {
				t.Errorf("got %q, want %d messages", got, tt.want)
			}
		})
	}
}

// TestGoModHasNoReplaceOrExclude checks that go.mod has no replace or exclude directives. `go
// install module@version` rejects a go.mod file that has them, and they have no effect in modules
// that import this one.
func TestGoModHasNoReplaceOrExclude(t *testing.T) {
	mod := readModFile(t, "go.mod")
	for _, r := range mod.Replace {
		t.Errorf("go.mod has a replace directive for %s, which breaks `go install module@version`", r.Old.Path)
	}
	for _, x := range mod.Exclude {
		t.Errorf("go.mod has an exclude directive for %s, which breaks `go install module@version`", x.Path)
	}
}
