package admission

import (
	"bytes"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/payloads"
)

// These constants estimate the work units for validating a built-in handler's payload.
const (
	builtinBytesPerCostUnit = 8
	builtinCostPerValue     = 10
)

// WithoutBuiltinPayloads returns an Admitter that leaves the payloads of built-in handlers to the agent.
// Use it for the jobs of stored schedules and workflows, which an upgrade must not invalidate, and for
// calls, whose caller receives the agent's error immediately.
func (a *Admitter) WithoutBuiltinPayloads() *Admitter {
	c := *a
	c.skipBuiltinPayloads = true
	return &c
}

// HasSchema reports whether a job type has a schema. A schema replaces the rules of a built-in handler,
// so that an application can use a name such as "http" for its own handler.
func (a *Admitter) HasSchema(namespace, jobType string) bool {
	typ := a.jobTypes.Type(model.KeyOf(namespace, jobType))
	return typ != nil && len(typ.Schema) > 0
}

func (a *Admitter) validateBuiltinPayload(typ *model.Type, spec *model.Spec) []job.FieldError {
	if a.skipBuiltinPayloads || len(typ.Schema) > 0 || !payloads.IsBuiltin(spec.Type) {
		return nil
	}
	if len(spec.PayloadBytes) > 0 {
		return fieldError("/payload_bytes", "cannot be used with the built-in handler "+spec.Type+"; send JSON in payload instead")
	}
	if spec.Collect != nil {
		return fieldError("/collect",
			"cannot be used with the built-in handler "+spec.Type+", which does not accept an array of payloads")
	}

	estimatedValues := bytes.Count(spec.Payload, []byte(","))
	if !a.workBudget.Spend(len(spec.Payload)/builtinBytesPerCostUnit + builtinCostPerValue*estimatedValues) {
		return workLimitRejection().Fields
	}

	defer budget.AcquireForValue(len(spec.Payload))()
	if problem := payloads.Validate(spec.Type, spec.Payload, spec.Secrets...); problem != nil {
		return fieldError("/payload"+problem.Pointer, problem.Detail)
	}
	return nil
}
