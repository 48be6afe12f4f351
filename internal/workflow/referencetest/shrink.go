package referencetest

import "slices"

// Shrink simplifies p in place. It keeps each simplification for which the fails function still
// returns true. A simplification can leave an expression that refers to a removed step or variable,
// so the function must return false for a program that the engine rejects.
func Shrink(p *Program, fails func() bool) {
	sh := &shrinker{fails: fails, progress: true}
	for sh.progress {
		sh.progress = false
		// Keep the last command. It is a cancellation, which guarantees that the run finishes.
		for i := len(p.Commands) - 2; i >= 0; i-- {
			trySet(sh, &p.Commands, slices.Delete(slices.Clone(p.Commands), i, i+1))
		}
		sh.workflow(p.Workflow)
	}
}

type shrinker struct {
	fails    func() bool
	progress bool
}

// trySet sets a field to the given value, and reports whether the program still fails. If the program
// no longer fails, trySet restores the old value.
func trySet[T any](sh *shrinker, field *T, value T) bool {
	old := *field
	*field = value
	if !sh.fails() {
		*field = old
		return false
	}
	sh.progress = true
	return true
}

// tryRemove tries to remove an optional field.
func tryRemove[T comparable](sh *shrinker, field *T) {
	var zero T
	if *field != zero {
		trySet(sh, field, zero)
	}
}

func (sh *shrinker) workflow(w *Workflow) {
	tryRemove(sh, &w.Timeout)
	tryRemove(sh, &w.Output)
	sh.list(&w.Finally)
	sh.list(&w.Steps)
}

func (sh *shrinker) list(list *[]*Step) {
steps:
	for i := range slices.Backward(*list) {
		s := (*list)[i]
		// Try to remove the step, or to replace it with one of its nested lists.
		for _, replacement := range append([][]*Step{nil}, s.nestedLists()...) {
			if trySet(sh, list, slices.Concat((*list)[:i], replacement, (*list)[i+1:])) {
				continue steps
			}
		}
		sh.step(s)
	}
}

func (sh *shrinker) step(s *Step) {
	if s.Needs != nil {
		trySet(sh, &s.Needs, nil)
	}
	if s.Catch != nil {
		trySet(sh, &s.Catch, nil)
	}
	if id := literal(s.ID); s.Value != nil && s.Value.cel != id.cel && s.Kind != "wait" {
		trySet(sh, &s.Value, id)
	}
	if !s.isWait() {
		tryRemove(sh, &s.Timeout)
	}
	if len(s.EventTypes) > 1 && !trySet(sh, &s.EventTypes, s.EventTypes[:1]) {
		trySet(sh, &s.EventTypes, s.EventTypes[1:])
	}

	tryRemove(sh, &s.Subject)
	tryRemove(sh, &s.If)
	tryRemove(sh, &s.Continue)
	tryRemove(sh, &s.Returns)
	tryRemove(sh, &s.Foreach)
	tryRemove(sh, &s.Repeat)
	tryRemove(sh, &s.Retry)
	tryRemove(sh, &s.Compensate)

	for i := range s.Lists {
		sh.list(&s.Lists[i])
	}
	for _, h := range s.Catch {
		sh.list(&h.Steps)
	}
	if s.Finally != nil && !trySet(sh, &s.Finally, nil) {
		sh.list(&s.Finally)
	}
	if s.Child != nil {
		sh.workflow(s.Child)
	}
}
