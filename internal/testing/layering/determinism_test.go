package layering

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The result of applying a log entry must depend only on the current state and the entry. The
// linter rejects clocks and randomness in fsm/internal/apply. This test extends that check to the other
// packages that run while an entry is applied. It also rejects go and select statements.
//
// Code that depends on map iteration order passes both the linter and this test. Code review and
// the tests that compare replicas must catch such code.

// applyPackages lists the packages whose code runs while a log entry is applied. All their files
// are checked, except for filesOutsideApply.
var applyPackages = []string{
	"api/job", "internal/auth/access", "internal/fact", "internal/gate", "internal/model", "internal/sys/syncmap",
	"internal/shared/jobcodec", "internal/shared/jsonscan", "internal/shared/textutil", "internal/shared/tokenid", "internal/shared/validate",
	"fsm/command", "fsm/feed", "fsm/record", "fsm/retryplan", "fsm/schema",
	"fsm/internal/apply", "fsm/internal/apply/entry", "fsm/internal/apply/store", "fsm/internal/apply/jobs",
	"fsm/internal/apply/runs", "fsm/internal/apply/attempts", "fsm/internal/apply/children", "fsm/internal/apply/schedules",
	"fsm/internal/apply/agents", "fsm/internal/apply/resources",
	"fsm/internal/expiry", "fsm/internal/keyindex", "fsm/internal/notify", "fsm/internal/requestlog", "fsm/internal/rowcache", "fsm/internal/segment", "fsm/internal/tables", "fsm/internal/tally",
	"fsm/internal/textsearch",
}

// filesOutsideApply lists the files in applyPackages that do not compute replicated state.
var filesOutsideApply = []string{"fsm/feed/job_events.go", "fsm/feed/subscription.go"}

// applyImportExceptions lists the exceptions to the import rules, by file or by package.
var applyImportExceptions = map[string][]string{
	"api/job/action.go":            {"net/url"},      // only escapes strings
	"internal/model/filter.go":     {"net/url"},      // only escapes and parses strings
	"fsm/internal/tables/table.go": {"hash/maphash"}, // the seed affects only the layout in memory

	// Apply turns the wording off with Principal.WithCodedErrors.
	"internal/auth/access/denial.go": {modulePath + "/internal/wording"},

	// These packages need the database to load rows that are not in memory.
	"fsm/feed":                {modulePath + "/fsm/database"},
	"fsm/internal/keyindex":   {modulePath + "/fsm/database"},
	"fsm/internal/requestlog": {modulePath + "/fsm/database"},
	"fsm/internal/expiry":     {modulePath + "/api", modulePath + "/fsm/database"},
	"fsm/internal/segment":    {modulePath + "/fsm/database"},
	"fsm/internal/tables":     {modulePath + "/fsm/database"},
}

// nondeterministicPackages lists the standard packages that code must not import if it runs while a
// log entry is applied. The ban includes their subpackages. A stricter rule covers this module's
// own packages: the code may import only the packages in applyPackages.
var nondeterministicPackages = []string{"crypto/rand", "hash/maphash", "log", "math/rand", "net", "os", "runtime", "syscall"}

// applyMayImport reports whether a file whose code applies log entries may import the package imp.
func applyMayImport(file, imp string) bool {
	switch {
	case slices.Contains(applyImportExceptions[file], imp), slices.Contains(applyImportExceptions[path.Dir(file)], imp):
		return true
	case isInModule(imp):
		return slices.Contains(applyPackages, trimModulePath(imp))
	}
	return !slices.ContainsFunc(nondeterministicPackages, func(p string) bool { return imp == p || strings.HasPrefix(imp, p+"/") })
}

// clockFunctions are the functions of package time that depend on when or where they
// are called.
var clockFunctions = []string{
	"After", "AfterFunc", "LoadLocation", "Local", "NewTicker", "NewTimer", "Now", "Since", "Sleep", "Tick", "Until",
}

// findNondeterminism returns a message for each construct that could make replicas differ. file is the
// path of f in the repository.
func findNondeterminism(fset *token.FileSet, file string, f *ast.File) []string {
	var bad []string
	report := func(n ast.Node, format string, args ...any) {
		bad = append(bad, fmt.Sprintf("%s:%d: %s", file, fset.Position(n.Pos()).Line, fmt.Sprintf(format, args...)))
	}
	timeName := ""
	for _, spec := range f.Imports {
		imp, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			report(spec, "%v", err)
			continue
		}
		if !applyMayImport(file, imp) {
			report(spec, "imports %s, which could make replicas diverge; compute the value on the leader and put it in the command", imp)
		}
		if imp == "time" {
			timeName = "time"
			if spec.Name != nil {
				timeName = spec.Name.Name
			}
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			report(n, "starts a goroutine, but apply must run sequentially")
		case *ast.SelectStmt:
			report(n, "uses a select statement, which may choose a different case on each replica")
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && timeName != "" && x.Name == timeName && slices.Contains(clockFunctions, n.Sel.Name) {
				report(n, "uses time.%s, which differs between replicas; use the timestamp in the command", n.Sel.Name)
			}
		}
		return true
	})
	return bad
}

func TestApplyIsDeterministic(t *testing.T) {
	found := map[string]bool{}
	for _, p := range listPackages(t) {
		if !slices.Contains(applyPackages, p.relativePath()) {
			continue
		}
		found[p.relativePath()] = true
		for _, name := range p.GoFiles {
			file := path.Join(p.relativePath(), name)
			found[file] = true
			if slices.Contains(filesOutsideApply, file) {
				continue
			}
			fset := token.NewFileSet()
			f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Error(err)
				continue
			}
			for _, problem := range findNondeterminism(fset, file, f) {
				t.Error(problem)
			}
		}
	}
	for _, name := range slices.Concat(applyPackages, filesOutsideApply, slices.Sorted(maps.Keys(applyImportExceptions))) {
		if !found[name] {
			t.Errorf("%s does not exist; update the lists in this file", name)
		}
	}
}

func TestNondeterminismIsDetected(t *testing.T) {
	tests := []struct {
		name  string
		src   string
		wants string // substring of the only expected message, or "" if the source is deterministic
	}{
		{"durations are allowed", `import "time"; const ttl = 3 * time.Second`, ""},
		{"clock", `import "time"; var t = time.Now()`, "time.Now"},
		{"renamed time import", `import clock "time"; var t = clock.Now()`, "time.Now"},
		{"time.Now as a value", `import "time"; var now = time.Now`, "time.Now"},
		{"randomness", `import "math/rand/v2"; var n = rand.Int()`, "math/rand/v2"},
		{"environment", `import "os"; var v = os.Args`, "imports os"},
		{"logging", `import "log/slog"; func f() { slog.Info("x") }`, "log/slog"},
		{"pure package", `import "` + modulePath + `/internal/model"`, ""},
		{"wording", `import "` + modulePath + `/internal/wording"`, "internal/wording"},
		{"logging package", `import "` + modulePath + `/internal/telemetry/obs"`, "internal/telemetry/obs"},
		{"clock package", `import "` + modulePath + `/internal/wallclock"`, "internal/wallclock"},
		{"import allowed only in another file", `import "hash/maphash"`, "hash/maphash"},
		{"goroutine", `func f() { go f() }`, "goroutine"},
		{"select", `func f(c chan int) { select { case <-c: default: } }`, "select statement"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			fset := token.NewFileSet()
			f, err := parser.ParseFile(fset, "apply.go", "package fsm; "+tt.src, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			got := findNondeterminism(fset, "fsm/internal/apply/applier.go", f)
			switch {
			case tt.wants == "" && len(got) != 0:
				t.Errorf("got %q, want no messages", got)
			case tt.wants != "" && (len(got) != 1 || !strings.Contains(got[0], tt.wants)):
				t.Errorf("got %q, want one message containing %q", got, tt.wants)
			}
		})
	}
}
