package admission

import (
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/internal/model"
)

// orderEarlyJob handles a job that was admitted before its task had a declaration, and whose agent has now supplied
// an ordering key. It reports whether spec has taken the key, or has an ancestor that covers it. If missedOrder is set,
// the job must fail. A job that neither takes the key nor fails runs with a warning.
func (a *Admitter) orderEarlyJob(
	j *model.Job, d HandBack, spec *model.Spec, declared *model.Template,
) (isOrdered bool, missedOrder string, _ *Rejection) {
	// If the cluster cannot store the key, as when the memory for declarations is full, every job would fail.
	stored := a.jobTypes.Declaration(model.DeclarationKey(j.Namespace, j.Type, j.Queue))
	if stored == nil || d.ByPattern || d.InUpgrade {
		return false, "", nil
	}
	isOtherApplication := a.isOtherApplication(stored, j.Requires)
	if !isOtherApplication && stored.Options.Options()&model.OptionOrdering == 0 {
		return false, "", nil
	}

	// A callback is admitted with its batch and a compensation with its step, which can be long before the job is created.
	// If another application has the declaration, a job can get its key only here.
	route := d.routeOf(j)
	joinsLate := isOtherApplication || route == Compensation || route == Callback && stored.DeclaredAt <= j.CreatedAt
	if isStoredWork(j) && !joinsLate { // it has no caller who could submit it again
		return false, "", nil
	}

	if rejection := a.takeOrderingKey(spec, declared.OrderingKey, declared.OrderingKeyFrom); rejection != nil {
		if joinsLate {
			return false, "", nil
		}
		return false, "a retry runs the job without that key, because " + rejection.Error(), nil
	}
	if d.Ancestors != nil {
		if err := d.Ancestors.SettleOrderingKey(route, spec); err != nil {
			return false, "", newRejection(err.Code, fieldError("", err.Message+"; "+err.Hint))
		}
	}

	if joinsLate || spec.OrderingKey == "" {
		return true, "", nil
	}
	return true, "retry the job to run it with the key " + strconv.Quote(spec.OrderingKey), nil
}

// routeOf returns the route of a job that can take an ordering key from its agent.
func (d HandBack) routeOf(j *model.Job) Route {
	switch {
	case d.Ancestors != nil:
		return d.Ancestors.routeOf(j)
	case j.CallbackOf != 0:
		return Callback
	case j.FailureOf != nil:
		return FailureHandler
	case j.RunStep != nil:
		return Step
	case j.Schedule != "":
		return Tick
	}
	return Request
}

// isStoredWork reports whether a stored definition has created j, rather than a client.
func isStoredWork(j *model.Job) bool {
	return j.Schedule != "" || j.RunStep != nil || j.CallbackOf != 0 || j.FailureOf != nil
}

// takeOrderingKey gives spec an ordering key, or the result of an expression for one. It returns the reason if
// the job cannot have that key, and then leaves the spec unchanged.
func (a *Admitter) takeOrderingKey(spec *model.Spec, key, expression string) *Rejection {
	ordered := *spec
	ordered.KeyExpressions = slices.Clip(spec.KeyExpressions)
	ordered.OrderingKey = key
	ordered.OrderingKeyFrom = expression
	if fieldErrs := slices.Concat(a.computeLimitKeys(&ordered, ""), model.ValidateOrdering(&ordered)); len(fieldErrs) > 0 {
		return newRejection(codeInvalidValue, fieldErrs)
	}
	*spec = ordered
	return nil
}
