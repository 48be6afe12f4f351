package cli

import (
	"context"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobExplainCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "explain ID",
		Short: "Say why a job is not running, and what can be done",
		Example: `  orrery job explain 42
  orrery job explain 42 --json | jq .reasons`,
		Args: requireArgCount(1, 1, "the id of a job"),
		RunE: a.withID("job", func(ctx context.Context, c *client.Client, id job.ID) error {
			e, err := c.Explain(ctx, id)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSON(e)
			}
			a.out.Printf("job %d is %s\n", e.Job, e.State)
			a.out.PrintSection("why", strings.Join(e.Reasons, "\n"))
			a.out.PrintSection("what can be done", a.rewriteHintForCLI(strings.Join(e.Next, "\n")))
			return nil
		}),
	}
}

// explainSubmission says what would become of a submission. One that would be refused is an
// error, as it would be without --explain.
func (a *app) explainSubmission(ctx context.Context, s api.Submission) error {
	c, err := a.newClient()
	if err != nil {
		return err
	}
	r, err := c.ExplainSubmission(ctx, s)
	switch {
	case err != nil:
		return err
	case a.out.JSONMode:
		return a.out.PrintJSON(r)
	case r.Problem != nil:
		return client.ProblemError(r.Problem)
	}
	switch r.Outcome {
	case "starts":
		a.out.Printf("it would begin at once\n")
	case "joins":
		a.out.Printf("it would make no job: the answer would be job %d\n", r.Job)
	case "fails":
		a.out.Printf("it would fail at once\n")
	default:
		a.out.Printf("it would wait\n")
	}
	a.out.PrintSection("why", strings.Join(r.Reasons, "\n"))
	a.out.PrintSection("what can be done", a.rewriteHintForCLI(strings.Join(r.Next, "\n")))
	return nil
}
