package cli

import (
	"context"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/spf13/cobra"
)

func newJobRollbackCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "rollback ID...",
		Short: "Roll back the undecided sagas of failed jobs",
		Long: `Run the stored compensations of a failed job whose saga is undecided, latest first. A step whose
outcome is unknown is taken to have had no effect, so check it first. To continue the saga
instead, use "job retry".

The command also resumes a rollback that stopped at a failed compensation, and rolls back a job
that was cancelled with --force.`,
		Example: `  orrery job rollback 42`,
		Args:    oneOrMore("job IDs"),
		RunE: a.applyToEachJob(func(ctx context.Context, id job.ID) (*job.Job, error) {
			return a.client.Jobs.RollBack(ctx, id)
		}),
	}
}

// undoneText names the steps that the rollbacks of a job have undone.
func undoneText(j *job.Job) string {
	sagas := j.Steps.SagaState()
	var undone []string
	for _, saga := range sagas.RolledBack {
		undone = append(undone, saga.Undone...)
	}
	return strings.Join(append(undone, sagas.Undone()...), ", ")
}

// owedText names the steps that a job has yet to undo, if it is rolling back or has finished inside a saga.
func owedText(j *job.Job) string {
	if !j.IsRollingBack() && !j.State.Terminal() {
		return ""
	}
	return strings.Join(j.Steps.SagaState().Owed(), ", ")
}

// undoingText describes what a job that is rolling back waits for.
func undoingText(j *job.Job) string {
	sagas := j.Steps.SagaState()
	if owed := sagas.Owed(); len(owed) > 0 && sagas.Rollback.Decided {
		return "undoing " + owed[0]
	}
	return "waiting for its children to stop"
}
