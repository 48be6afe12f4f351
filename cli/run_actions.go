package cli

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// newRunSubcommands returns the subcommands of `orrery run`.
func (a *app) newRunSubcommands() []*cobra.Command {
	return []*cobra.Command{
		newRunLsCmd(a), newRunShowCmd(a), newRunWatchCmd(a), newRunLogsCmd(a), newRunExplainCmd(a), newRunItemsCmd(a),
		a.newRunActionCmd("run", "pause ID...", "Pause runs so that they start no new steps", "is paused", pauseRun),
		a.newRunActionCmd("run", "resume ID...", "Resume paused runs", "resumed", resumeRun),
		a.newRunActionCmd("run", "cancel ID...", "Cancel runs and their active steps", "is being cancelled", cancelRun),
		a.newRunActionCmd("run", "terminate ID...", "End runs without running compensations or finally steps",
			"is being terminated", a.terminateRun),
		a.newRunActionCmd("run", "rm ID...", "Delete finished runs and their child runs", "deleted", deleteRun),
		newRunRetryCmd(a), newRunSignalCmd(a),
		newRunApprovalCmd(a, "approve", "Approve a step that is waiting for approval", "approval", (*client.RunsService).Approve),
		newRunApprovalCmd(a, "reject", "Reject a step that is waiting for approval", "rejection", (*client.RunsService).Reject),
	}
}

func pauseRun(ctx context.Context, c *client.Client, id job.ID, reason string) error {
	_, err := c.Runs.Pause(ctx, id, reason)
	return err
}

func resumeRun(ctx context.Context, c *client.Client, id job.ID, _ string) error {
	_, err := c.Runs.Resume(ctx, id)
	return err
}

func cancelRun(ctx context.Context, c *client.Client, id job.ID, reason string) error {
	_, err := c.Runs.Cancel(ctx, id, reason)
	return err
}

func (a *app) terminateRun(ctx context.Context, c *client.Client, id job.ID, reason string) error {
	run, err := c.Runs.Terminate(ctx, id, reason)
	if err == nil && run.State.Ended() && !isTerminated(run) {
		return exit.Failuref("see its result with "+a.command("run show %d", id),
			"run %d was not terminated, because it had already finished with state %s", id, run.State)
	}
	return err
}

func deleteRun(ctx context.Context, c *client.Client, id job.ID, _ string) error {
	return c.Runs.Delete(ctx, id)
}

// newRunActionCmd returns a command that applies an action to each workflow run ID on the command
// line. The command stops at the first error.
//
// After each successful action, the command prints a confirmation. For example, if noun is "run"
// and done is "is paused", it prints "run 7 is paused".
func (a *app) newRunActionCmd(
	noun, use, short, done string,
	action func(ctx context.Context, c *client.Client, id job.ID, reason string) error,
) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Args:  oneOrMore(noun + " IDs"),
		RunE: a.withEachID(noun, func(ctx context.Context, id job.ID) error {
			return a.confirmUnless(action(ctx, a.client, id, reason), "%s %d %s\n", noun, id, done)
		}),
	}

	if slices.Contains([]string{"cancel", "terminate", "abort"}, cmd.Name()) {
		cmd.RunE = newestFirst(noun, cmd.RunE)
	}
	if cmd.Name() != "resume" && cmd.Name() != "rm" {
		cmd.Flags().StringVar(&reason, "reason", "", "`reason` to record on the "+noun)
	}
	return cmd
}

// newestFirst passes the IDs on the command line to run in descending order. Runs with the same concurrency key
// start in the order of their IDs, so stopping an older run first would start a newer one.
func newestFirst(noun string, run runFunc) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		ids, err := parseIDs(noun, args)
		if err != nil {
			return err
		}
		slices.Sort(ids)
		slices.Reverse(ids)
		return run(cmd, sliceutil.Map(ids, job.ID.String))
	}
}

const retryYesUsage = "retry without asking for confirmation, even if a newer rollout has worked on the same agents"

func newRunRetryCmd(a *app) *cobra.Command {
	var from string
	var force, watch, yes bool
	cmd := &cobra.Command{
		Use:   "retry ID",
		Short: "Retry a run from the point of failure",
		Long: `Retry a run from the point of failure. Completed steps and loop items keep their results
and do not run again. With --from, the given step and the steps that follow it run again
even if they completed.

A retried step gets a new job. If the old job has completed durable steps, the retry is
refused unless you pass --force.

If the run is a rollout and a newer one has worked on its agents, the command asks for confirmation.`,
		Example: `  orrery run retry 42 --watch
  orrery run retry 42 --from build`,
		Args: oneArg("a run ID"),
		RunE: withID("run", func(ctx context.Context, id job.ID) error {
			if !yes {
				run, err := a.client.Runs.Get(ctx, id)
				if err != nil {
					return err
				}
				if err := a.confirmRetry(ctx, run, from); err != nil {
					return err
				}
			}

			if _, err := retryRun(ctx, a.client, id, api.RetryRunRequest{From: from, Force: force}); err != nil {
				return err
			}
			if watch {
				return a.watchRun(ctx, id)
			}
			a.out.PrintfUnlessJSON("run %d is being retried\n", id)
			return nil
		}),
	}

	cmd.Flags().StringVar(&from, "from", "", "ID of a `step` to run again, together with the steps that follow it")
	cmd.Flags().BoolVar(&force, "force", false, "repeat the durable steps that replaced jobs have completed")
	cmd.Flags().BoolVar(&watch, "watch", false, "show the run's progress until it finishes")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, retryYesUsage)
	return cmd
}

// retryRun retries a run. It returns an error if the run's concurrency policy drops the retry.
func retryRun(ctx context.Context, c *client.Client, id job.ID, req api.RetryRunRequest) (*api.Run, error) {
	run, err := c.Runs.Retry(ctx, id, req)
	// A dropped retry is cancelled and has an error. A run that is cancelled while it executes has none.
	if err == nil && run.State == job.RunCancelled && run.Error != nil {
		return nil, exit.Failuref("repeat the command when the run's concurrency key has a free slot",
			"the retry of run %d did not start: %s", id, run.Reason)
	}
	return run, err
}

func newRunSignalCmd(a *app) *cobra.Command {
	return a.signalCommand("run", &cobra.Command{
		Use:   "signal ID NAME",
		Short: "Send a signal to a run",
		Long: `Send a signal to a run. The step that has waited longest for a signal with this name receives
it, even if the step is inside a loop. If no step is waiting yet, the signal is stored until
a step waits for it.`,
		Example: `  orrery run signal 42 ready --payload '{"by":"ann"}'`,
	})
}

func newRunApprovalCmd(
	a *app,
	verb, short, done string,
	vote func(*client.RunsService, context.Context, job.ID, string, api.VoteRequest) (*api.Run, error),
) *cobra.Command {
	var req api.VoteRequest
	var step, form string
	cmd := &cobra.Command{
		Use:     verb + " ID",
		Short:   short,
		Example: `  orrery run ` + verb + ` 42 --reason "as discussed"`,
		Args:    oneArg("a run ID"),
		RunE: withID("run", func(ctx context.Context, id job.ID) error {
			if form != "" {
				if err := checkJSONArg("--form", form); err != nil {
					return err
				}
				req.Form = job.JSON(form)
			}

			if step == "" {
				var err error
				step, err = a.pendingApprovalStep(ctx, id, req.Request)
				if err != nil {
					return err
				}
			}

			_, err := vote(a.client.Runs, ctx, id, step, req)
			return a.confirmUnless(err, "step %s of run %d: %s recorded\n", step, id, done)
		}),
	}

	cmd.Flags().StringVar(&step, "step", "", "ID of the approval `step`; required if several steps have asked for approval")
	cmd.Flags().StringVar(&req.Request, "request", "", "`ID` of the request that you reviewed, from \"orrery run show\"; required if the step has asked before")
	cmd.Flags().StringVar(&req.Reason, "reason", "", "`reason` to record with the decision")
	cmd.Flags().StringVar(&form, "form", "", "values for the approval step's form, as `JSON`")
	return cmd
}

// pendingApprovalStep returns the ID of the step that is waiting for approval. If request is not empty,
// it selects the step. Otherwise, pendingApprovalStep fails if any other approval step may have started,
// because the user may have reviewed that step's request instead of the one that is pending now.
//
// A step that is waiting in several iterations of a loop counts as one step here. The server then
// rejects the vote and lists the iterations.
func (a *app) pendingApprovalStep(ctx context.Context, id job.ID, request string) (string, error) {
	run, err := a.client.Runs.Get(ctx, id)
	if err != nil {
		return "", err
	}
	if run.State.Ended() {
		return "", exit.Failuref("run "+a.command("run show %d", id)+" to see its outcome",
			"run %d %s and has no pending approval", id, textutil.StatePhrase(run.State.String()))
	}

	i := slices.IndexFunc(run.Waiting, func(w api.WaitingStep) bool {
		return w.Signal == "" && (request == "" || request == w.Request)
	})
	hint := "run " + a.command("run show %d", id) + " to see what it is waiting for"
	switch {
	case i < 0 && request != "":
		return "", exit.Failuref(hint, "run %d has no pending approval with the request ID %q", id, request)
	case i < 0:
		return "", exit.Failuref(hint, "run %d has no pending approval", id)
	}

	pending := run.Waiting[i]
	isOtherApproval := func(s api.WorkflowStep) bool {
		return s.Approval != nil && s.ID != pending.Step &&
			mayHaveStarted(run, s)
	}
	if request == "" && slices.ContainsFunc(run.Graph, isOtherApproval) {
		return "", exit.Usagef("run %d has several approvals; choose one with --step or --request, as in --request %s for %q",
			id, pending.Request, pending.Message)
	}
	return pending.Step, nil
}

// mayHaveStarted reports whether step may have started in run. A run does not list the steps that a retry
// has reset, so after a retry any step may have started. Nor does it list the steps inside its loops, so
// such a step may have started if its parent may have.
func mayHaveStarted(run *api.Run, step api.WorkflowStep) bool {
	if run.Retries > 0 {
		return true
	}
	if status := run.Step(step.ID); status != nil {
		return status.StartCount > 0
	}
	i := slices.IndexFunc(run.Graph, func(parent api.WorkflowStep) bool { return parent.ID == step.ParentStep })
	return i >= 0 && mayHaveStarted(run, run.Graph[i])
}
