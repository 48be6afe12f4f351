package admission

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/expression"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// A limit key can be specified as an expression over the submitted job. The node that receives the
// request evaluates the expression, so the state machine and the scheduler only handle plain keys.

// keyExpression points to a key expression in a spec and to the field that receives the computed
// key.
type keyExpression struct {
	jsonPointer   string // location of the expression, for validation errors
	expressionPtr *string
	resultKeyPtr  *string
}

// keyExpressions returns the key expressions of the concurrency and rate limits in s. If there is a
// fairness key expression, it comes last.
func keyExpressions(s *model.Spec, fairness *string) (list []keyExpression) {
	for i := range s.Concurrency {
		if c := &s.Concurrency[i]; c.KeyFrom != "" {
			list = append(list, keyExpression{fmt.Sprintf("/concurrency/%d/key_from", i), &c.KeyFrom, &c.Key})
		}
	}
	for i := range s.Rate {
		if r := &s.Rate[i]; r.KeyFrom != "" {
			list = append(list, keyExpression{fmt.Sprintf("/rate/%d/key_from", i), &r.KeyFrom, &r.Key})
		}
	}
	if *fairness != "" {
		list = append(list, keyExpression{"/fairness_key_from", fairness, &s.FairnessKey})
	}
	return list
}

func hasKeyExpressions(s *model.Spec, fairness string) bool {
	return fairness != "" ||
		slices.ContainsFunc(s.Concurrency, func(c job.Concurrency) bool { return c.KeyFrom != "" }) ||
		slices.ContainsFunc(s.Rate, func(r job.Rate) bool { return r.KeyFrom != "" })
}

// computeLimitKeys evaluates the key expressions in s and stores the resulting keys in s. On
// success, it also moves the expressions from their individual fields to the list s.KeyExpressions.
// If any expression fails, it returns validation errors and leaves the expressions where they are.
func (a *Admitter) computeLimitKeys(s *model.Spec, fairness string) []job.FieldError {
	if !hasKeyExpressions(s, fairness) {
		return nil
	}
	// Clone the slices, because they may be shared with the job type's defaults.
	s.Concurrency = slices.Clone(s.Concurrency)
	s.Rate = slices.Clone(s.Rate)
	list := keyExpressions(s, new(fairness)) // new(fairness) copies the string here; &fairness would cause a heap allocation even on calls that return early
	fieldErrs := a.evaluateKeyExpressions(s, list)
	if len(fieldErrs) == 0 {
		for _, e := range list {
			s.KeyExpressions = append(s.KeyExpressions, *e.expressionPtr)
			*e.expressionPtr = ""
		}
	}
	return fieldErrs
}

// keyExpressionVars returns the variables that are available to the key expressions of s.
func keyExpressionVars(s *model.Spec) *expression.KeyVars {
	vars := &expression.KeyVars{Type: s.Type, Queue: s.Queue, Priority: s.Priority, Payload: s.Payload, Tags: s.Tags}
	for _, l := range s.Metadata {
		if vars.Metadata == nil {
			vars.Metadata = make(map[string]string, len(s.Metadata))
		}
		vars.Metadata[l.Key] = l.Value
	}
	return vars
}

// evaluateKeyExpressions evaluates each expression in list against s, then validates and stores the
// resulting key.
func (a *Admitter) evaluateKeyExpressions(s *model.Spec, list []keyExpression) (fieldErrs []job.FieldError) {
	defer budget.AcquireForValue(len(s.Payload))()
	vars := keyExpressionVars(s)
	for _, e := range list {
		key, fieldErr := a.keyExpressionCache.Eval(*e.expressionPtr, vars, a.workBudget)
		if fieldErr == nil {
			if problem := model.ValidateLimitKey(key); problem != "" {
				fieldErr = &expression.RequestFieldError{Detail: fmt.Sprintf("evaluates to %q, which %s", textutil.Excerpt(key), problem)}
			}
		}
		if fieldErr != nil {
			// Include the expression and the job type in the error. The expression may come from
			// the type's defaults, so the client may never have seen it.
			detail := fmt.Sprintf("%s (in the expression %s, for job type %s)", fieldErr.Detail, textutil.Excerpt(*e.expressionPtr), s.Type)
			fieldErrs = append(fieldErrs, job.FieldError{
				Pointer:  e.jsonPointer,
				Detail:   detail,
				Position: fieldErr.Position,
			})
			continue
		}
		*e.resultKeyPtr = key
	}
	return fieldErrs
}

// copyKeysToTemplate copies the computed keys of an admitted job into the template t. Each key is
// stored next to the expression that produced it.
//
// The job may have inherited limits from its type's defaults. Such a limit is added to t only if it
// has a key expression. See job.Template.
func copyKeysToTemplate(t *model.Template, typ *model.Type, admitted *model.Spec) {
	spec, fairness := specWithTypeDefaults(typ, t)
	t.Concurrency = nil
	t.Rate = nil
	for i, c := range spec.Concurrency {
		c.Key = admitted.Concurrency[i].Key
		if c.KeyFrom != "" || t.OmittedFields&model.FieldConcurrency == 0 {
			t.Concurrency = append(t.Concurrency, c)
		}
	}
	for i, r := range spec.Rate {
		r.Key = admitted.Rate[i].Key
		if r.KeyFrom != "" || t.OmittedFields&model.FieldRate == 0 {
			t.Rate = append(t.Rate, r)
		}
	}
	t.FairnessKeyFrom = fairness
	t.FairnessKey = admitted.FairnessKey
	if fairness == "" && t.OmittedFields&model.FieldFairness != 0 {
		t.FairnessKey = ""
	}
}
