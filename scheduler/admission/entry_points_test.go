package admission

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
)

// admissionTestByEntryPoint lists the functions through which user input can become a job. These
// are the functions that build a command or an agent call from the input, and the state machine
// functions that create a job.
//
// Each value names a test that shows that the function rejects a schema violation. If a function
// needs no admission check, the value explains why.
//
// If TestEntryPointsAreListed reports a new function, pass that function's input through an
// Admitter, add a case to one of these tests, and then list the function here.
var admissionTestByEntryPoint = map[string]string{
	"admission.admit":                    "TestAdmission",
	"submitapi.proposeAtomic":            "TestAdmission",
	"batchapi.decodeBatch":               "TestAdmission",
	"scheduleapi.NewSetScheduleCommand":  "TestAdmission",
	"scheduleapi.newRunScheduleCommand":  "TestAdmission",
	"jobapi.patchJob":                    "TestAdmission",
	"operationapi.serveDeadLetterAction": "TestAdmission",
	"callapi.readCallRequest":            "TestAdmission",
	"callapi.tryCallStep":                "TestAdmissionOfWorkflowCall",
	"operationapi.planOperation":         "TestAdmissionOfBulkEdit",
	"operationapi.command":               "TestAdmissionOfBulkEdit",
	"operations.proposeStep":             "TestAdmissionOfBulkEdit",
	"schedules.decide":                   "TestRejectedTickIsSkipped",
	"schedules.applyOverlapPolicy":       "TestRejectedTickIsSkipped",
	"stepapi.continueJob":                "TestAdmissionOfContinuation",
	"stepapi.startCommand":               "TestAdmissionOfChildren",
	"stepapi.updateSaga":                 "TestAdmissionOfCompensations",
	"scheduler.admitHandBack":            "TestHandBackRefusals",
	"runs.buildTransition":               "TestRejectedStepFailsAlone",
	"admission.AdmitFailureHandler":      "TestFailureHandlerRunsForEachKindOfFailure",

	"census.Count":               "stores options that every job which takes them is admitted with",
	"fsm.runSmokeTest":           "submits a fixed job to a throwaway copy of a backup",
	"workflowapi.saveWorkflow":   "builds a command only to check the cluster version",
	"prerelease.ScheduleEdits":   "changes only the selector of a stored schedule",
	"jobs.applyOperationToJob":   "applies the change that operations.proposeStep admitted",
	"jobs.retry":                 "applies the change that operations.proposeStep admitted",
	"jobs.InsertJob":             "creates the job of an admitted Submit",
	"store.NewFromTemplate":      "creates a job from an admitted template",
	"schedules.newScheduledJob":  "uses the template admitted with the tick or the last edit",
	"jobs.createCallback":        "uses the template admitted with the batch",
	"children.startCompensation": "creates the job that stepapi.updateSaga admitted",
	"jobs.insertFailureHandler":  "creates the job that admission.AdmitFailureHandler admitted",
}

// carriesJobInput reports whether a value of type t can hold a job, a template or a payload.
func carriesJobInput(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		return carriesJobInput(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if strings.HasSuffix(f.Name, "Payload") || carriesJobInput(f.Type, seen) {
				return true
			}
		}
	default:
	}
	return false
}

// jobInputTypeNames returns the qualified names of the types through which job input enters the cluster.
func jobInputTypeNames() map[string]bool {
	// List the types that the loop below cannot find. The loop looks for commands that contain job
	// input. wire.Call is not a command, and the other three types get their input from a stored
	// template or operation.
	names := map[string]bool{"wire.Call": true, "command.RecordTick": true, "command.TriggerSchedule": true, "command.AdvanceOperation": true}
	for _, kind := range command.Kinds() {
		if t := reflect.TypeOf(command.New(kind)).Elem(); carriesJobInput(t, map[reflect.Type]bool{}) {
			names[t.String()] = true
		}
	}
	// The payload of a signal is not a job payload.
	delete(names, "command.SignalJob")
	delete(names, "command.SendRunMessage")
	// FinishAttempt and StartRun contain job input only through a nested AdvanceRun command. AdvanceRun is
	// already in the set, so they need no entries of their own.
	delete(names, "command.FinishAttempt")
	delete(names, "command.StartRun")
	return names
}

// isEntryPoint reports whether fn creates a job row, or constructs a value of a type that can hold
// job input. The carriers argument is the set of those types' qualified names.
func isEntryPoint(fn *ast.FuncDecl, carriers map[string]bool) (found bool) {
	isCarrier := func(e ast.Expr) bool {
		s, ok := e.(*ast.SelectorExpr)
		if !ok {
			return false
		}
		pkg, ok := s.X.(*ast.Ident)
		return ok && carriers[pkg.Name+"."+s.Sel.Name]
	}
	ast.Inspect(fn, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CompositeLit:
			list, ok := n.Type.(*ast.ArrayType)
			found = found || isCarrier(n.Type) || ok && isCarrier(list.Elt)
		case *ast.ValueSpec:
			found = found || isCarrier(n.Type)
		case *ast.CallExpr:
			switch f := n.Fun.(type) {
			case *ast.Ident:
				found = found || f.Name == "new" && isCarrier(n.Args[0])
			case *ast.SelectorExpr:
				found = found || f.Sel.Name == "NewJob" || f.Sel.Name == "NewFromTemplate"
			}
		}
		return !found
	})
	return found
}

// serverSourceFiles returns the repository's Go files that might propose commands on behalf of
// users. It skips the directories that contain only clients, codecs or test suites.
func serverSourceFiles(t *testing.T) (files []string) {
	t.Helper()
	const root = "../.."
	// These directories contain only clients, codecs and test suites.
	skipped := []string{"api/job", "cli", "cluster/clustertest", "fsm/command", "fsm/internal/machinetest", "internal/shared", "scripts", "sdk", "server/builtin", "server/chaos", "server/simulation", "server/workflowtest"}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (slices.Contains(skipped, name) || d.Name() == "node_modules" || d.Name()[0] == '.'):
			return fs.SkipDir
		case strings.HasSuffix(name, ".go"):
			files = append(files, filepath.Join(root, name))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestEntryPointsAreListed(t *testing.T) {
	carriers := jobInputTypeNames()
	found, tests := map[string]bool{}, map[string]bool{}
	for _, name := range serverSourceFiles(t) {
		if strings.HasSuffix(name, "_test.go") { // much faster than parsing
			source, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			for rest := range strings.SplitSeq(string(source), "\nfunc ") {
				function, _, _ := strings.Cut(rest, "(")
				tests[function] = true
			}
			continue
		}
		pkg := filepath.Base(filepath.Dir(name))
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && isEntryPoint(fn, carriers) {
				found[pkg+"."+fn.Name.Name] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if admissionTestByEntryPoint[name] == "" {
			t.Errorf("%s creates or edits jobs but is not in admissionTestByEntryPoint; admit its input and list it", name)
		}
	}
	for name, evidence := range admissionTestByEntryPoint {
		if !found[name] {
			t.Errorf("%s is no longer an entry point; remove it from admissionTestByEntryPoint", name)
		}
		if strings.HasPrefix(evidence, "Test") && !tests[evidence] {
			t.Errorf("%s refers to %s, which does not exist", name, evidence)
		}
	}
}
