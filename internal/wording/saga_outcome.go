package wording

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// unknownStepRemedies ends the error of a saga that is undecided because of a step with an unknown outcome.
const unknownStepRemedies = "a step's outcome is unknown if it is interrupted or its error is not permanent, so mark an error " +
	"that leaves no work behind as permanent, or give the block's step the option always or no_effect"

// withSagaOutcome adds job.Sagas.Outcome to a job, which may be nil. It also names the steps in the error of a dead
// letter, and in the warning of a cancelled job that has left work in place.
func withSagaOutcome(row *model.Job) *model.Job {
	if row == nil || row.Steps == nil || row.Steps.Sagas == nil || row.Steps.Sagas.Outcome != nil {
		return row
	}
	outcome := row.SagaOutcome()
	if outcome == nil {
		return row
	}

	row = new(*row)
	row.Steps = new(*row.Steps)
	row.Steps.Sagas = new(*row.Steps.Sagas)
	row.Steps.Sagas.Outcome = outcome

	switch {
	case row.State.DeadLetter() && row.Error != nil:
		row.Error = new(*row.Error)
		row.Error.Message = joinClauses(row.Error.Message, describeEnding(row, *outcome))
	case row.State == job.Cancelled && len(outcome.Standing)+len(outcome.Unknown) > 0:
		row.Warning = joinClauses(row.Warning, SagaOutcome(row.Sagas()))
	}
	return row
}

// describeEnding returns what the stored error of a dead letter leaves out.
func describeEnding(row *model.Job, outcome job.SagaOutcome) string {
	sagas := row.Sagas()
	var reason, remedies string
	if row.OwesRollback() { // the error names the steps that are owed
		owed := sagas.Owed()
		outcome.Standing = slices.DeleteFunc(slices.Clone(outcome.Standing), func(step string) bool { return slices.Contains(owed, step) })
		if row.CancelReason != "" {
			reason = "cancellation reason: " + row.CancelReason
		}
	}
	if row.HasUndecidedSaga() && len(outcome.Unknown) > 0 {
		remedies = unknownStepRemedies
	}

	sagas.Outcome = &outcome
	return joinClauses(reason, SagaOutcome(sagas), remedies)
}

// SagaOutcome describes sagas.Outcome, or returns "" if there is none. It shortens long lists.
func SagaOutcome(sagas job.Sagas) string {
	outcome := sagas.Outcome
	if outcome == nil {
		return ""
	}

	return joinClauses(
		labelNames("undone", outcome.Undone),
		describeFinished(sagas),
		labelNames("standing", outcome.Standing),
		labelNames("unknown outcome", outcome.Unknown),
		labelNames("running", outcome.Running),
	)
}

// describeFinished names the blocks that have ended normally, and so can no longer be rolled back.
func describeFinished(sagas job.Sagas) string {
	var names []string
	for _, saga := range sagas.Closed {
		if saga.Finished {
			names = append(names, fmt.Sprintf("%q", saga.Name))
		}
	}

	var omitted string
	if sagas.MoreClosed > 0 {
		omitted = fmt.Sprintf("earlier sagas that are not listed: %d", sagas.MoreClosed)
	}
	switch len(names) {
	case 0:
		return omitted
	case 1:
		return joinClauses("the saga "+names[0]+" finished, and stands", omitted)
	default:
		return joinClauses("the sagas "+Text(fact.Names(names))+" finished, and stand", omitted)
	}
}

func labelNames(label string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	return label + ": " + Text(fact.Names(names))
}

// joinClauses joins the clauses that are not empty.
func joinClauses(clauses ...string) string {
	return strings.Join(slices.DeleteFunc(clauses, func(clause string) bool { return clause == "" }), "; ")
}
