package workflow

import "slices"

// Fields lists the fields of a workflow, and those of steps of all kinds.
func Fields() (top, steps []string) {
	steps = slices.Clone(commonStepFields)
	for _, k := range stepKinds() {
		steps = append(append(steps, k.name), k.fields...)
	}
	return topFields, steps
}
