package admission

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// raiseOrderedAttempts gives an ordered job enough attempts to outlast an outage, because later jobs overtake a
// dead letter. unset holds the options that neither the submission, the type nor the task has set.
func raiseOrderedAttempts(route Route, spec *model.Spec, unset model.OptionSet) {
	hasDefault := unset.Fields()&model.FieldMaxAttempts != 0 && spec.MaxAttempts == job.DefaultMaxAttempts
	if hasDefault && spec.Type != model.CommandType && spec.OrderingKey != "" && rulesByRoute[route].raisesAttempts {
		spec.MaxAttempts = job.DefaultOrderedAttempts
	}
}

// saveOrderedAttempts stores the result of raiseOrderedAttempts in the template of an admitted job.
func saveOrderedAttempts(t *model.Template, typ *model.Type, admitted *model.Spec) {
	if admitted.Unset.Fields()&model.FieldMaxAttempts == 0 || admitted.MaxAttempts != job.DefaultOrderedAttempts {
		return
	}

	t.MaxAttempts = admitted.MaxAttempts
	if typ.Defaults != nil && typ.Defaults.Retry != nil { // that default would restore the ordinary attempts
		t.OmittedFields &^= model.FieldMaxAttempts
	}
}
