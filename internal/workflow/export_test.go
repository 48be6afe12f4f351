package workflow

import "slices"

// KnownFieldNames lists the fields of a workflow, and those of steps of all kinds.
func KnownFieldNames() (top, steps []string) {
	steps = slices.Clone(commonStepFields)
	for _, k := range stepKinds() {
		steps = append(append(steps, k.keyword), k.extraFields...)
	}
	return topLevelFields, steps
}
