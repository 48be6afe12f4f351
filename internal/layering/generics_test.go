package layering

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// stateMachineGeneric matches a line of `go tool nm` output that defines a method of a generic
// type from fsm, from one of its subpackages, or from the B-tree that they use.
var stateMachineGeneric = regexp.MustCompile(
	`(?m) T ((?:` + regexp.QuoteMeta(module) + `/fsm[\w/]*|github\.com/google/btree)\.\(?\*?\w+\[.*)$`)

// TestGenericCodeIsCompiledOnce guards the build time. The compiler compiles the methods of a
// generic type in every package that can reach an instance of it, even through unexported fields
// and method signatures. When fsm.Machine could reach its row caches, each of its ten importers
// took over ten seconds to compile.
func TestGenericCodeIsCompiledOnce(t *testing.T) {
	pkgs := listPackages(t) // also makes the test cache depend on the sources
	archives := make(map[string]string)
	for line := range strings.Lines(string(goCommand(t, "list", "-export", "-f", "{{.ImportPath}} {{.Export}}", "./..."))) {
		path, archive, _ := strings.Cut(strings.TrimSpace(line), " ")
		archives[path] = archive
	}
	for _, p := range pkgs {
		inside := p.rel() == "fsm" || strings.HasPrefix(p.rel(), "fsm/")
		if p.rel() != "fsm" && (inside || !slices.Contains(p.Deps, module+"/fsm")) {
			continue
		}
		var methods []string
		for _, m := range stateMachineGeneric.FindAllSubmatch(goCommand(t, "tool", "nm", archives[p.ImportPath]), -1) {
			// A package may use the B-tree for its own types.
			if name := string(m[1]); strings.Contains(name, module+"/fsm") {
				methods = append(methods, name)
			}
		}
		switch {
		case inside && len(methods) == 0:
			t.Errorf("found no generic methods in fsm itself, so the pattern %s is out of date", stateMachineGeneric)
		case !inside && len(methods) > 0:
			t.Errorf("%s compiles %d methods of the state machine's generic types, for example\n\t%s\n"+
				"An exported type of fsm can reach that type through a field or a method signature. "+
				"Put it behind a non-generic interface; see fsm/internal/rowcache.", p.rel(), len(methods), methods[0])
		}
	}
}
