package layering

import (
	"go/ast"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/model"
)

// readsOwnOptions lists the files that need the options which a template sets itself.
var readsOwnOptions = []string{
	"httpapi/internal/applyapi/crontabs.go",
	"httpapi/internal/applyapi/duplicates.go",
	"httpapi/internal/scheduleapi/duplicate.go",
	"scheduler/runs/command.go",
}

var wordBoundary = regexp.MustCompile(`([a-z])([A-Z])`)

// TestTemplatesAreReadThroughEffective rejects an expression such as s.Template.Queue, which misses the options of
// the job type and the task.
func TestTemplatesAreReadThroughEffective(t *testing.T) {
	readsSchedules := func(p listedPackage) bool {
		isIn := func(dir string) bool { return strings.HasPrefix(p.relativePath()+"/", dir+"/") }
		return slices.ContainsFunc([]string{"httpapi", "scheduler", "cluster", "fsm/backupfile", "fsm/query"}, isIn)
	}

	for name, f := range parsePackages(t, readsSchedules) {
		for n := range ast.Preorder(f) {
			field, ok := n.(*ast.SelectorExpr)
			if !ok || slices.Contains(readsOwnOptions, name) {
				continue
			}
			owner, ok := field.X.(*ast.SelectorExpr)
			option := model.OptionNamed(strings.ToLower(wordBoundary.ReplaceAllString(field.Sel.Name, "${1}_$2")))
			if ok && owner.Sel.Name == "Template" && (option != 0 || field.Sel.Name == "Spec") {
				t.Errorf("%s reads Template.%s; use Template.Effective", name, field.Sel.Name)
			}
		}
	}
}
