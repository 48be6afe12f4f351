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
			explanation, err := a.client.Jobs.Explain(ctx, id)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(explanation)
			}

			label := explanation.State.String()
			if explanation.Suspended {
				label = "suspended"
			}
			a.out.Printf("job %d %s\n", explanation.Job, textutil.StatePhrase(label))
			a.printExplanation(explanation.Reasons, explanation.Suggestions)
			return nil
		}),
	}
}

// explainSubmission prints what would happen to a submission, without making it. If the
// node would reject the job, explainSubmission returns the error that a real submission would get.
func (a *app) explainSubmission(ctx context.Context, submission api.Submission) error {
	explanation, err := a.client.Jobs.ExplainSubmission(ctx, submission)
	switch {
	case err != nil:
		return err
	case a.out.JSONMode:
		return a.out.PrintJSON(explanation)
	case explanation.Problem != nil:
		return client.ProblemError(explanation.Problem)
	}

	switch explanation.Outcome {
	case "start":
		a.out.Printf("the job would start immediately\n")
	case "deduplicate":
		a.out.Printf("the submission would be deduplicated into job %d\n", explanation.Job)
	case "fail":
		a.out.Printf("the job would fail immediately\n")
	default:
		a.out.Printf("the job would wait\n")
	}
	a.printExplanation(explanation.Reasons, explanation.Suggestions)
	return nil
}
