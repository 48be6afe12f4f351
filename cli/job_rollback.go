package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/spf13/cobra"
)

func newJobRollbackCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "rollback ID...",
		Short: "Roll back the undecided sagas of failed jobs",
		Long: `Run the stored compensations of a failed job whose saga is undecided, latest first. A step whose
outcome is unknown is not undone, so check the steps that "job show" lists first. To continue
the saga instead, use "job retry".

The command also resumes a rollback that stopped at a failed compensation, and rolls back a job
that was cancelled with --force.`,
		Example: `  orrery job rollback 42`,
		Args:    oneOrMore("job IDs"),
		RunE: a.applyToEachJob(func(ctx context.Context, id job.ID) (*job.Job, error) {
			return a.client.Jobs.RollBack(ctx, id)
		}),
	}
}

// sagaFields returns the labels and values that name the steps of a job's sagas. A standing step that a rollback has
// yet to undo is listed only as not undone.
func sagaFields(j *job.Job) []any {
	sagas := j.Steps.SagaState()
	outcome := cmp.Or(sagas.Outcome, &job.SagaOutcome{})
	var owed []string
	if j.IsRollingBack() || j.State.Terminal() {
		owed = sagas.Owed()
	}
	standing := slices.DeleteFunc(slices.Clone(outcome.Standing), func(step string) bool { return slices.Contains(owed, step) })

	return []any{
		"undone", strings.Join(outcome.Undone, ", "),
		"not undone", strings.Join(owed, ", "),
		"standing", strings.Join(standing, ", "),
		"unknown outcome", strings.Join(outcome.Unknown, ", "),
		"running steps", strings.Join(outcome.Running, ", "),
	}
}

// noteRetriedSagas explains what a bulk retry will do with the undecided sagas among its jobs.
func (a *app) noteRetriedSagas(undecided, cancelled int64) {
	if cancelled > 0 {
		a.out.StderrPrintf("skipping %s with an undecided saga; undo each with %s\n",
			textutil.FormatCount(cancelled, "cancelled job"), a.command("job rollback ID"))
	}
	if undecided > 0 {
		a.out.StderrPrintf("the retry continues %s; each step with an unknown outcome runs again, with the same idempotency key\n",
			textutil.FormatCount(undecided, "undecided saga"))
	}
}

// undoingText describes what a job that is rolling back waits for.
func undoingText(j *job.Job) string {
	sagas := j.Steps.SagaState()
	if owed := sagas.Owed(); len(owed) > 0 && sagas.Rollback.Decided {
		return "undoing " + owed[0]
	}
	return "waiting for its children to stop"
}
