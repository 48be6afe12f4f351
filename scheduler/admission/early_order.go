package admission

import (
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/internal/model"
)

// orderEarlyJob handles a job that was admitted before its task had a declaration, and whose agent has now supplied
// an ordering key. It reports whether spec has taken the key. If missedOrder is set, the job must fail.
// A job that neither takes the key nor fails runs with a warning.
func (a *Admitter) orderEarlyJob(j *model.Job, d HandBack, spec *model.Spec, declared *model.Template) (isOrdered bool, missedOrder string) {
	// If the cluster cannot store the key, as when the memory for declarations is full, every job would fail.
	stored := a.jobTypes.Declaration(model.DeclarationKey(j.Namespace, j.Type, j.Queue))
	if stored == nil || stored.Options.Options()&model.OptionOrdering == 0 || d.ByPattern || d.InUpgrade {
		return false, ""
	}

	// A callback is admitted with its batch, which can be long before the job is created.
	if j.CallbackOf != 0 && stored.DeclaredAt <= j.CreatedAt {
		return a.declaredOrderingKey(spec, declared) == nil, ""
	}
	if isStoredWork(j) { // it has no caller who could submit it again
		return false, ""
	}

	if rejection := a.declaredOrderingKey(spec, declared); rejection != nil {
		return false, "a retry runs the job without that key, because " + rejection.Error()
	}
	return true, "retry the job to run it with the key " + strconv.Quote(spec.OrderingKey)
}

// isStoredWork reports whether a stored definition has created j, rather than a client.
func isStoredWork(j *model.Job) bool {
	return j.Schedule != "" || j.RunStep != nil || j.CallbackOf != 0 || j.FailureOf != nil
}

// declaredOrderingKey gives an early job's spec the ordering key that its task declares. It returns the reason if
// the job cannot have that key, and then leaves the spec unchanged.
func (a *Admitter) declaredOrderingKey(spec *model.Spec, declared *model.Template) *Rejection {
	ordered := *spec
	ordered.KeyExpressions = slices.Clip(spec.KeyExpressions)
	ordered.OrderingKey = declared.OrderingKey
	ordered.OrderingKeyFrom = declared.OrderingKeyFrom
	if fieldErrs := slices.Concat(a.computeLimitKeys(&ordered, ""), model.ValidateOrdering(&ordered)); len(fieldErrs) > 0 {
		return newRejection(codeInvalidValue, fieldErrs)
	}
	*spec = ordered
	return nil
}
