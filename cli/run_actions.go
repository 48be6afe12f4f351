package cli

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// newRunActionCmds are the commands that tell runs something.
func (a *app) newRunActionCmds() []*cobra.Command {
	return []*cobra.Command{
		a.newRunActionCmd("pause ID...", "Have runs begin no steps until they are resumed", "is paused", func(ctx context.Context, c *client.Client, id job.ID, reason string) error {
			_, err := c.PauseRun(ctx, id, reason)
			return err
		}),
		a.newRunActionCmd("resume ID...", "Have paused runs go on", "goes on", func(ctx context.Context, c *client.Client, id job.ID, _ string) error {
			_, err := c.ResumeRun(ctx, id)
			return err
		}),
		a.newRunActionCmd("cancel ID...", "Cancel runs, with what they have begun", "is being cancelled", func(ctx context.Context, c *client.Client, id job.ID, reason string) error {
			_, err := c.CancelRun(ctx, id, reason)
			return err
		}),
		a.newRunActionCmd("rm ID...", "Delete finished runs and their child runs", "is removed", func(ctx context.Context, c *client.Client, id job.ID, _ string) error {
			return c.DeleteRun(ctx, id)
		}),
		newRunRetryCmd(a), newRunSignalCmd(a),
		newRunApprovalCmd(a, "approve", "Approve what a run waits for", "has the approval", (*client.Client).Approve),
		newRunApprovalCmd(a, "reject", "Reject what a run waits for", "was rejected", (*client.Client).Reject),
	}
}

// newRunActionCmd is a command that does something to several runs.
func (a *app) newRunActionCmd(use, short, done string, do func(ctx context.Context, c *client.Client, id job.ID, reason string) error) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use: use, Short: short, Args: requireArgCount(1, -1, "ids of runs"),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, arg := range args {
				id, c, err := a.parseIDAndNewClient("run", arg)
				if err == nil {
					err = do(cmd.Context(), c, id, reason)
				}
				if err != nil {
					return err
				}
				a.out.PrintfUnlessJSON("run %d %s\n", id, done)
			}
			return nil
		},
	}
	if name := cmd.Name(); name == "pause" || name == "cancel" {
		cmd.Flags().StringVar(&reason, "reason", "", "`why`, for those who look at it")
	}
	return cmd
}

func newRunRetryCmd(a *app) *cobra.Command {
	var input string
	var watch bool
	cmd := &cobra.Command{
		Use:   "retry ID",
		Short: "Have a run go on where it failed",
		Long:  "Have a run go on where it failed. What has completed keeps its result; only other steps and items are done again.",
		Args:  requireArgCount(1, 1, "the id of a run"),
		RunE: a.withID("run", func(ctx context.Context, c *client.Client, id job.ID) error {
			var newInput any
			if input != "" {
				raw, err := a.readLiteralFileOrStdin(input, job.MaxPayloadBytes)
				if err != nil {
					return err
				}
				if !job.JSON(raw).Valid() {
					return exit.Usagef("the input is not JSON")
				}
				newInput = job.JSON(raw)
			}
			if _, err := c.RetryRun(ctx, id, newInput); err != nil {
				return err
			}
			if watch {
				return a.watchRun(ctx, c, id)
			}
			a.out.PrintfUnlessJSON("run %d goes on\n", id)
			return nil
		}),
	}
	cmd.Flags().StringVar(&input, "input", "", "another input, as `JSON`, @FILE, or - for stdin")
	cmd.Flags().BoolVar(&watch, "watch", false, "follow it in the terminal until it ends")
	return cmd
}

func newRunSignalCmd(a *app) *cobra.Command {
	payload := "null"
	cmd := &cobra.Command{
		Use:     "signal ID NAME",
		Short:   "Send a signal to a run",
		Long:    "Send a signal to a run: the first step that waits for one of this name gets it, also when it begins to wait later.",
		Example: `  orrery run signal 42 ready --payload '{"by":"ann"}'`,
		Args:    requireArgCount(2, 2, "the id of a run, and the name of a signal"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !job.JSON(payload).Valid() {
				return exit.Usagef("the payload is not JSON; a text needs quotes, as in '\"yes\"'")
			}
			id, c, err := a.parseIDAndNewClient("run", args[0])
			if err == nil {
				_, err = c.SignalRun(cmd.Context(), id, args[1], job.JSON(payload))
			}
			if err != nil {
				return err
			}
			a.out.PrintfUnlessJSON("run %d has the signal %s\n", id, args[1])
			return nil
		},
	}
	cmd.Flags().StringVar(&payload, "payload", payload, "`JSON` that the step gets with it")
	return cmd
}

func newRunApprovalCmd(a *app, verb, short, done string, vote func(*client.Client, context.Context, job.ID, string, api.VoteRequest) (*api.Run, error)) *cobra.Command {
	var v api.VoteRequest
	var step, form string
	cmd := &cobra.Command{
		Use: verb + " ID", Short: short,
		Example: `  orrery run ` + verb + ` 42 --reason "as discussed"`,
		Args:    requireArgCount(1, 1, "the id of a run"),
		RunE: a.withID("run", func(ctx context.Context, c *client.Client, id job.ID) error {
			if form != "" {
				if !job.JSON(form).Valid() {
					return exit.Usagef("the form is not JSON")
				}
				v.Form = job.JSON(form)
			}
			if step == "" {
				var err error
				if step, err = a.pendingApprovalStep(ctx, c, id); err != nil {
					return err
				}
			}
			if _, err := vote(c, ctx, id, step, v); err != nil {
				return err
			}
			a.out.PrintfUnlessJSON("step %s of run %d %s\n", step, id, done)
			return nil
		}),
	}
	cmd.Flags().StringVar(&step, "step", "", "the `step`, when several wait for an approval")
	cmd.Flags().StringVar(&v.Reason, "reason", "", "`why`")
	cmd.Flags().StringVar(&form, "form", "", "what the step asks for, as `JSON`")
	return cmd
}

// pendingApprovalStep returns the one step of a run that waits for an approval.
func (a *app) pendingApprovalStep(ctx context.Context, c *client.Client, id job.ID) (string, error) {
	r, err := c.Run(ctx, id)
	if err != nil {
		return "", err
	}
	var steps []string
	for _, s := range r.Graph {
		if step := r.Step(s.ID); s.Kind == "approval" && step != nil && step.State == job.StepWaiting {
			steps = append(steps, s.ID)
		}
	}
	switch len(steps) {
	case 1:
		return steps[0], nil
	case 0:
		return "", exit.Failuref("`orrery run show "+id.String()+"` says what it waits for", "run %d waits for no approval", id)
	}
	return "", exit.Usagef("several steps of run %d wait for an approval, name one with --step: %v", id, steps)
}
