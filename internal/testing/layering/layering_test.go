package layering

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	modulePath = "github.com/orrery-io/orrery"
	repoRoot   = "../../.."
)

// layers lists the top-level directories from top to bottom. Each may import only those below it.
var layers = []string{"examples", "deploy", ".", "cli", "server", "httpapi", "agentconn", "scheduler", "cluster", "fsm", "sdk", "internal", "api", "docs"}

// sdkImporterDirs are the directories that may import the Go SDK.
var sdkImporterDirs = []string{"examples", "cli", "server", "sdk"}

// leaderServices lists the packages whose services run concurrently on the leader. They communicate
// with each other only through the Raft log.
var leaderServices = []string{
	"scheduler", "scheduler/alerts", "scheduler/batches", "scheduler/detector", "scheduler/jobspans", "scheduler/operations", "scheduler/pauses", "scheduler/retention", "scheduler/runs", "scheduler/schedules",
}

// isTestSupport reports whether rel is a test support package, which only tests and other test
// support packages may import.
func isTestSupport(rel string) bool {
	return strings.HasSuffix(rel, "test") || slices.Contains([]string{"testenv", "chaos", "simulation"}, path.Base(rel))
}

// listedPackage holds the fields of the `go list -json` output that these tests use.
type listedPackage struct {
	ImportPath   string
	Name         string
	Module       struct{ Path string }
	Dir          string
	GoFiles      []string
	TestGoFiles  []string
	XTestGoFiles []string
	Imports      []string
	Deps         []string
	TestImports  []string
	XTestImports []string
}

// relativePath returns the package's path relative to the module root, or "." for the root.
func (p listedPackage) relativePath() string { return trimModulePath(p.ImportPath) }

func trimModulePath(importPath string) string {
	if importPath == modulePath {
		return "."
	}
	return strings.TrimPrefix(importPath, modulePath+"/")
}

func isInModule(importPath string) bool {
	return importPath == modulePath || strings.HasPrefix(importPath, modulePath+"/")
}

// importProblem explains why the first package must not import the second. It returns "" if the
// import is allowed.
func importProblem(from, to string) string {
	fromDir, _, _ := strings.Cut(from, "/")
	toDir, _, _ := strings.Cut(to, "/")
	switch {
	case slices.Index(layers, toDir) < slices.Index(layers, fromDir):
		return "a package cannot import a higher layer; declare an interface in the lower package"
	case isTestSupport(from):
		return ""
	case isTestSupport(to) && to != "server/workflowtest": // `orrery workflow test` uses this package to run users' test cases
		return "that package is for tests only"
	case toDir == "sdk" && !slices.Contains(sdkImporterDirs, fromDir):
		return "only the CLI, the server and the examples may import the SDK"
	case slices.Contains(leaderServices, from) && slices.Contains(leaderServices, to):
		return "leader services must be independent of each other"
	}
	return ""
}

// TestImportsFollowLayerOrder checks the import rules. Test files are exempt.
func TestImportsFollowLayerOrder(t *testing.T) {
	for _, p := range listPackages(t) {
		if dir, _, _ := strings.Cut(p.relativePath(), "/"); !slices.Contains(layers, dir) {
			t.Errorf("%s is outside the directories that ARCHITECTURE.md lists", p.relativePath())
			continue
		}
		for _, imported := range p.Imports {
			if !isInModule(imported) {
				continue
			}
			if problem := importProblem(p.relativePath(), trimModulePath(imported)); problem != "" {
				t.Errorf("%s imports %s: %s", p.relativePath(), trimModulePath(imported), problem)
			}
		}
	}
}

func TestOpenTelemetryIsOptionalInTheSDK(t *testing.T) {
	for _, p := range listPackages(t) {
		if rel := p.relativePath(); strings.HasPrefix(rel, "sdk/") {
			got := slices.ContainsFunc(p.Deps, func(dep string) bool { return strings.HasPrefix(dep, "go.opentelemetry.io/") })
			if want := rel == "sdk/go/otelorrery"; got != want {
				t.Errorf("%s depends on OpenTelemetry: got %t, want %t", rel, got, want)
			}
		}
	}
}

func TestImportProblem(t *testing.T) {
	for _, tt := range []struct{ from, to, want string }{
		{".", "cli", ""},
		{"cluster", "fsm/command", ""},
		{"cluster/gossip", "cluster/port", ""},
		{"server", "sdk/go/agent", ""},
		{"server/servertest", "fsm/fsmtest", ""},
		{"scheduler/runs", "scheduler/admission", ""},
		{"fsm", "scheduler", "higher layer"},
		{"api", "internal/shared/cron", "higher layer"},
		{"internal/shared/wire", "sdk/go/agent", "higher layer"},
		{"cluster/clustertest", "server", "higher layer"},
		{"server", "cluster/clustertest", "tests only"},
		{"httpapi", "sdk/go/client", "may import the SDK"},
		{"scheduler/runs", "scheduler", "independent"},
	} {
		if got := importProblem(tt.from, tt.to); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s importing %s: got %q, want %q", tt.from, tt.to, got, tt.want)
		}
	}
}

// vagueNames lists package and file names that do not describe their contents.
var vagueNames = []string{"util", "utils", "common", "helper", "helpers", "types", "misc"}

// findVagueNames returns a message for each name in p that appears in vagueNames. It checks the
// name of the package and the names of its non-test source files.
func findVagueNames(p listedPackage) []string {
	var bad []string
	for _, name := range []string{p.Name, path.Base(p.relativePath())} {
		if slices.Contains(vagueNames, name) {
			bad = append(bad, fmt.Sprintf("package %s: the name %q is too vague; name the package after its purpose", p.relativePath(), name))
			break
		}
	}
	for _, f := range p.GoFiles {
		if name := strings.TrimSuffix(f, ".go"); slices.Contains(vagueNames, name) {
			bad = append(bad, fmt.Sprintf("%s: the name %q is too vague; name the file after its contents", path.Join(p.relativePath(), f), name))
		}
	}
	return bad
}

func TestNoVaguePackageOrFileNames(t *testing.T) {
	for _, p := range listPackages(t) {
		for _, sentence := range findVagueNames(p) {
			t.Error(sentence)
		}
	}
}

func TestVagueNamesAreDetected(t *testing.T) {
	for _, p := range []listedPackage{
		{ImportPath: modulePath + "/internal/util", Name: "util"},
		{ImportPath: modulePath + "/cron/common", Name: "cron"},
		{ImportPath: modulePath + "/cron", Name: "cron", GoFiles: []string{"cron.go", "helpers.go"}},
	} {
		if got := findVagueNames(p); len(got) != 1 {
			t.Errorf("%+v: got %q, want one message", p, got)
		}
	}
	if got := findVagueNames(listedPackage{ImportPath: modulePath + "/cron", Name: "cron", GoFiles: []string{"next.go"}}); len(got) != 0 {
		t.Errorf("got %q for a well-named package, want no messages", got)
	}
}

// TestEveryPackageHasADoc checks that every package has a package comment in doc.go. A command may
// have it in main.go instead.
func TestEveryPackageHasADoc(t *testing.T) {
	for _, p := range listPackages(t) {
		file := "doc.go"
		if p.Name == "main" && !slices.Contains(p.GoFiles, file) {
			file = "main.go"
		}
		if !slices.Contains(p.GoFiles, file) {
			t.Errorf("package %s has no %s; add one with a package comment", p.relativePath(), file)
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, file), nil, parser.PackageClauseOnly|parser.ParseComments)
		if err != nil {
			t.Errorf("package %s: %v", p.relativePath(), err)
			continue
		}
		if f.Doc == nil || strings.TrimSpace(f.Doc.Text()) == "" {
			t.Errorf("%s has no package comment", path.Join(p.relativePath(), file))
		}
	}
}

// listPackages returns all packages in the workspace, as reported by `go list`.
func listPackages(t *testing.T) []listedPackage {
	t.Helper()
	if listedPackages != nil {
		return listedPackages
	}
	addSourcesToTestCacheKey(t)
	out := runGoCommand(t, "list", "-e", "-json=ImportPath,Name,Module,Dir,GoFiles,TestGoFiles,XTestGoFiles,Imports,Deps,TestImports,XTestImports", "work")
	var pkgs []listedPackage
	dec := json.NewDecoder(bytes.NewReader(out))
	for {
		var p listedPackage
		err := dec.Decode(&p)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("decode the output of go list: %v", err)
		}
		pkgs = append(pkgs, p)
	}
	if !slices.ContainsFunc(pkgs, func(p listedPackage) bool { return p.relativePath() == "internal/testing/layering" }) {
		t.Fatalf("go list returned %d packages, but not internal/testing/layering", len(pkgs))
	}
	listedPackages = pkgs
	return pkgs
}

// listedPackages caches the result of listPackages. The tests of this package do not run in parallel.
var listedPackages []listedPackage

// addSourcesToTestCacheKey makes go test rerun the test whenever a Go file in the module changes.
// It does so by reading the module's directories and calling os.Stat on each Go file.
//
// The test cache tracks the files that the test process accesses, but not the files that a `go
// list` subprocess reads. Without this function, go test would report a cached result after an
// import has changed.
func addSourcesToTestCacheKey(t *testing.T) {
	t.Helper()
	err := filepath.WalkDir(repoRoot, func(name string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist): // deleted during the walk
		case err != nil:
			return err
		case d.IsDir() && name != repoRoot && (strings.HasPrefix(d.Name(), ".") || d.Name() == "orrery-data"):
			return filepath.SkipDir
		case filepath.Ext(name) == ".go", d.Name() == "go.mod":
			_, _ = os.Stat(name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// runGoCommand runs the go command in the module's root.
func runGoCommand(t *testing.T, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = repoRoot
	out, err := cmd.Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, exit.Stderr)
		}
		t.Fatalf("go %s: %v", strings.Join(args, " "), err)
	}
	return out
}
