package referencetest

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var (
	// enclosingConstructs are the constructs that can contain steps. otherConstructs are the rest.
	enclosingConstructs = []string{
		"steps", "else", "switch", "parallel", "race", "needs", "foreach steps", "repeat steps", "retry steps", "catch", "on_error", "timeout",
		"child stop", "child continue", "child compensate", "foreach workflow", "repeat workflow", "retry workflow", "finally", "step finally",
	}
	otherConstructs = []string{
		"job", "call", "set", "log", "fail", "succeed", "delay", "wait", "wait timeout", "approval", "if",
		"emit", "event", "event timeout", "event if", "until", "notify", "retry notify", "unlimited", "returns",
		"foreach job", "repeat job", "repeat call", "retry call", "compensate", "compensate always",
	}
)

// constructs returns the names of the constructs that a step uses.
func constructs(s *Step) []string {
	names := []string{s.Kind}
	for name, used := range map[string]bool{
		"if": s.If != nil, "else": s.Kind == "steps" && len(s.Lists) == 2, "needs": s.Needs != nil, "on_error": s.Continue, "catch": s.Catch != nil,
		"foreach " + s.Kind: s.Foreach != nil, "repeat " + s.Kind: s.Repeat != nil, "retry " + s.Kind: s.Retry != nil,
		"timeout": s.Timeout > 0 && s.OnTimeout == "", s.Kind + " timeout": s.OnTimeout != "",
		"compensate": s.Compensate != nil, "compensate always": s.Compensate != nil && s.Compensate.Always,
		"finally": s.Child != nil && s.Child.Finally != nil, "step finally": s.Finally != nil,
		"event if": s.Kind == "event" && s.Subject != nil, "unlimited": s.Repeat != nil && s.Repeat.Max == 0, "returns": s.Returns,
	} {
		if used {
			names = append(names, name)
		}
	}
	if s.Child != nil {
		names = append(names, "child "+s.Child.OnFailure)
	}
	return names
}

// nesting is a set of {outer, inner} pairs. Each pair means that the inner construct occurs
// directly inside the outer one.
type nesting map[[2]string]bool

// remove deletes the pairs that occur in a list of steps, at any depth. It returns how many
// levels of steps are nested below the list.
func (n nesting) remove(list []*Step, enclosing ...string) (depth int) {
	for _, s := range list {
		names := constructs(s)
		for _, outer := range enclosing {
			for _, inner := range names {
				delete(n, [2]string{outer, inner})
			}
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name == "catch" || strings.HasSuffix(name, "finally") })
		for _, nested := range s.Lists {
			depth = max(depth, 1+n.remove(nested, names...))
		}
		for _, h := range s.Catch {
			depth = max(depth, 1+n.remove(h.Steps, "catch"))
		}
		if s.Finally != nil {
			depth = max(depth, 1+n.remove(s.Finally, "step finally"))
		}
		if s.Child != nil {
			depth = max(depth, 1+n.remove(s.Child.Steps, names...), 1+n.remove(s.Child.Finally, "finally"))
		}
	}
	return depth
}

func TestGeneratorNestsEveryConstructInEveryOther(t *testing.T) {
	n := nesting{}
	for _, outer := range enclosingConstructs {
		for _, inner := range slices.Concat(enclosingConstructs, otherConstructs) {
			invalid := strings.HasSuffix(outer, "finally") && slices.Contains([]string{"succeed", "compensate", "compensate always", "unlimited"}, inner)
			if !invalid {
				n[[2]string{outer, inner}] = true
			}
		}
	}
	for seed := uint64(0); seed < 10_000 && (len(n) > 0 || testenv.IsLongRun()); seed++ {
		w := newGenerator(seed).program(seed).Workflow
		if depth := max(n.remove(w.Steps), n.remove(w.Finally, "finally")); depth != NestingDepth {
			t.Fatalf("seed %d: got depth %d, want %d", seed, depth, NestingDepth)
		}
	}
	for pair := range n {
		t.Errorf("no program has %q directly inside %q", pair[1], pair[0])
	}
}

func TestGeneratorMakesRollbacksOfChildrenFail(t *testing.T) {
	counts := map[string]int{}
	for n := range uint64(300) {
		for situation := range runProgram(Generate(4*n+3), nil).failedRollbackIn {
			counts[situation]++
		}
	}
	for _, situation := range []string{"retry", "timeout", "lost race", "repeat", "tolerate", "catch", "on_error", "finally"} {
		if counts[situation] < 2 {
			t.Errorf("a child's rollback fails under %q in only %d programs", situation, counts[situation])
		}
	}
	t.Log(counts)
}
