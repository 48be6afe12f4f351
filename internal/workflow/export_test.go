package workflow

import "slices"

// Fields lists the fields of a workflow, and those of steps of all kinds.
func Fields() (top, steps []string) {
	steps = slices.Clone(fieldsOfAll)
	for _, k := range kinds() {
		steps = append(append(steps, k.word), k.fields...)
	}
	return topFields, steps
}
