package main

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/testenv"
)

const repoRoot = "../../.."

// TestMutants checks that each mutant's edits still apply to the source, and type-checks the
// result. The default run type-checks only the first mutant.
func TestMutants(t *testing.T) {
	typeChecked := testenv.NormalOrLong(1, len(mutants))
	dirs := map[string]bool{}
	for i := range typeChecked {
		for _, e := range mutants[i].sourceEdits {
			if filepath.Ext(e.file) == ".go" {
				dirs["./"+filepath.Dir(e.file)] = true
			}
		}
	}
	imp := importer.ForCompiler(token.NewFileSet(), "gc", exportDataLookup(t, dirs))
	seen := map[string]bool{}
	for i := range mutants {
		m := &mutants[i]
		t.Run(m.name, func(t *testing.T) {
			if seen[m.name] {
				t.Error("duplicate mutant name")
			}
			seen[m.name] = true
			if (m.detectingInvariants == "") == (m.testNamePrefix == "") {
				t.Error("set either detectingInvariants or testNamePrefix, but not both")
			}
			if m.testNamePrefix != "" && !hasTest(t, m.testPackage, m.testNamePrefix) {
				t.Errorf("%s has no test that starts with %s", m.testPackage, m.testNamePrefix)
			}
			changed, err := m.mutatedFiles(repoRoot)
			if err != nil {
				t.Fatal(err)
			}
			if i >= typeChecked {
				return
			}
			checked := map[string]bool{}
			for name := range changed {
				if dir := filepath.Dir(name); filepath.Ext(name) == ".go" && !checked[dir] {
					checked[dir] = true
					typeCheck(t, dir, changed, imp)
				}
			}
		})
	}
}

func TestEditMustMatchExactlyOnce(t *testing.T) {
	for name, old := range map[string]string{"missing": "no such words", "ambiguous": "module"} {
		m := mutant{name: "m", sourceEdits: []sourceEdit{{"server/chaos/mutants/testdata/twice.txt", old, ""}}}
		if _, err := m.mutatedFiles(repoRoot); err == nil || !strings.Contains(err.Error(), "want exactly once") {
			t.Errorf("%s: got error %v, want an error about the number of matches", name, err)
		}
	}
}

// hasTest reports whether the package declares a test whose name starts with prefix.
func hasTest(t *testing.T, pkg, prefix string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(repoRoot, pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), "\nfunc "+prefix) {
			return true
		}
	}
	return false
}

// exportDataLookup returns a function that opens the export data of the dependencies of dirs.
func exportDataLookup(t *testing.T, dirs map[string]bool) importer.Lookup {
	t.Helper()
	args := []string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}
	for dir := range dirs {
		args = append(args, dir)
	}
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr = repoRoot, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return func(path string) (io.ReadCloser, error) { return os.Open(files[path]) }
}

// typeCheck type-checks the package in dir. For each file in the "changed" map, it uses the text
// from the map instead of the file on disk.
func typeCheck(t *testing.T, dir string, changed map[string]string, imp types.Importer) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-f", `{{join .GoFiles "\n"}}`, "./"+dir)
	cmd.Dir = repoRoot
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	set := token.NewFileSet()
	var files []*ast.File
	for name := range strings.Lines(string(out)) {
		name = filepath.Join(dir, strings.TrimSpace(name))
		var source any
		if text, ok := changed[name]; ok {
			source = text
		}
		f, err := parser.ParseFile(set, filepath.Join(repoRoot, name), source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	conf := types.Config{Importer: imp, Error: func(err error) { t.Error(err) }}
	_, _ = conf.Check(dir, set, files, nil)
}
