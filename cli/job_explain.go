package cli

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobExplainCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "explain ID",
		Short: "Explain why a job is not running and suggest fixes",
		Example: `  orrery job explain 42
  orrery job explain 42 --json | jq .reasons`,
		Args: oneArg("a job ID"),
		RunE: withID("job", func(ctx context.Context, id job.ID) error {
			e, err := a.client.Jobs.Explain(ctx, id)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(e)
			}
			label := e.State.String()
			if e.Suspended {
				label = "suspended"
			}
			a.out.Printf("job %d %s\n", e.Job, textutil.StatePhrase(label))
			a.printExplanation(e.Reasons, e.Suggestions)
			return nil
		}),
	}
}

// explainSubmission prints what would happen if s were submitted, without submitting it. If the
// node would reject the job, explainSubmission returns the error that a real submission would get.
func (a *app) explainSubmission(ctx context.Context, s api.Submission) error {
	r, err := a.client.Jobs.ExplainSubmission(ctx, s)
	switch {
	case err != nil:
		return err
	case a.out.JSONMode:
		return a.out.PrintJSON(r)
	case r.Problem != nil:
		return client.ProblemError(r.Problem)
	}
	switch r.Outcome {
	case "start":
		a.out.Printf("the job would start immediately\n")
	case "deduplicate":
		a.out.Printf("the submission would be deduplicated into job %d\n", r.Job)
	case "fail":
		a.out.Printf("the job would fail immediately\n")
	default:
		a.out.Printf("the job would wait\n")
	}
	a.printExplanation(r.Reasons, r.Suggestions)
	return nil
}
