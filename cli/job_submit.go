package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// submitFlags are those of `job submit` that are no field of a submission.
type submitFlags struct {
	jobFlags
	waitForEnd  bool
	followLog   bool
	printOnlyID bool
	explainOnly bool
}

func newJobSubmitCmd(a *app) *cobra.Command {
	var s api.Submission
	var f submitFlags
	cmd := &cobra.Command{
		Use:   "submit TYPE [flags] [-- ARGV...]",
		Short: "Submit a job",
		Long: `Submit a job. When the command returns, the job is stored durably.

The payload is any JSON: given directly, read from a file with @FILE, or from
stdin with "-". What stands after "--" becomes the payload {"argv": [...]}, which
the exec handler of "orrery agent --exec" runs. "orrery agent --help" shows the
payloads of the handlers that come with Orrery, docs/handlers.md what they mean.

Some flags take several parts, divided by commas:
  --unique=by=/customer,period=1h,on_conflict=reject     (behind an equals sign)
  --debounce key=search,wait=10s,max_wait=1m
  --collect key=mails,max=100,wait=30s
  --depends-on 41,42,on_failure=wait
  --concurrency api=10,units=2,when_full=drop
  --rate api=100/1m,burst=10
docs/policies.md says what each of them promises.`,
		Example: `  orrery job submit echo --payload '{"hello":"world"}' --wait
  orrery job submit exec --follow -- uname -a
  orrery job submit report.build --payload @report.json --queue slow --delay 10m
  orrery job submit report.build --unique=/customer --payload '{"customer":7}'
  orrery job submit report.send --depends-on 42
  orrery job submit charge --concurrency stripe-api=10 --fairness-key acme
  orrery job submit report.send --queue reports --explain
  generate | orrery job submit import --payload - --key import-2027-01-31`,
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); dash >= 0 {
				args = args[:dash]
			}
			if len(args) == 2 && s.Unique != nil && strings.Contains(args[1], "=") {
				return exit.Usagef("`%s` takes one type, not also %q", cmd.CommandPath(), output.CollapseAndTruncate(args[1], 40)).
					WithHint("the parts of --unique stand behind an equals sign: --unique=" + output.CollapseAndTruncate(args[1], 40))
			}
			return requireArgCount(1, 1, "the type of the job (a command to execute stands after --)")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			s.Type = args[0]
			if s.Delay != 0 && !s.RunAt.IsZero() {
				return exit.Usagef("give --delay or --run-at, not both")
			}
			if err := flagtypes.RejectExplicitZero(cmd, "expires-in", "lease", "retention"); err != nil {
				return err
			}
			if err := f.fillPayload(a, cmd, &s, args); err != nil {
				return err
			}
			if f.explainOnly && (f.waitForEnd || f.followLog || f.printOnlyID) {
				return exit.Usagef("--explain submits nothing: leave out --wait, --follow and --quiet")
			}
			if f.explainOnly {
				return a.explainSubmission(cmd.Context(), s)
			}
			return a.submitJob(cmd.Context(), s, f)
		},
	}
	flags := cmd.Flags()
	f.register(cmd, &s, false)
	flags.BoolVar(&f.waitForEnd, "wait", false, "wait for its end; exit code 3 when that is a bad one")
	flags.BoolVar(&f.followLog, "follow", false, "show its log while waiting for its end")
	flags.BoolVarP(&f.printOnlyID, "quiet", "q", false, "print only its id")
	flags.BoolVar(&f.explainOnly, "explain", false, "say what would become of it, and don't submit it")
	return cmd
}

// submitJob submits, and shows as much of the rest as was asked for.
func (a *app) submitJob(ctx context.Context, s api.Submission, f submitFlags) error {
	c, err := a.newClient()
	if err != nil {
		return err
	}
	j, outcome, err := c.SubmitWithOutcome(ctx, s)
	if err != nil {
		return submitInterruptedError(ctx, s, err)
	}
	if outcome != 0 && !f.printOnlyID && !a.out.JSONMode {
		a.out.StderrPrintf("no new job: job %d %s\n", j.ID, deduplicationText(outcome))
	}
	return a.reportSubmittedJob(ctx, c, j, f)
}

// deduplicationText says of a job that was there what a submission has made of it.
func deduplicationText(outcome job.DedupOutcome) string {
	switch outcome {
	case job.DedupReplaced:
		return "is the same, and has got what this one says"
	case job.DedupDebounced:
		return "has got what this one says, and is put off"
	case job.DedupCollected:
		return "has got this payload, too"
	default:
		return "is the same"
	}
}

// reportSubmittedJob shows a job that was recorded, and as much of the rest as was asked for.
func (a *app) reportSubmittedJob(ctx context.Context, c *client.Client, j *job.Job, f submitFlags) (err error) {
	known := f.waitForEnd && !f.followLog && j.State.Terminal() // by its idempotency key
	if !a.out.JSONMode && !f.printOnlyID && !known {
		a.out.Printf("job %d %s: %s in queue %s%s\n", j.ID, j.State, j.Type, j.Queue, jobReadyAtSuffix(j))
		if err := a.out.Err(); err != nil {
			return idNotPrintedError(j.ID, err)
		}
	}
	if !a.out.JSONMode && !f.printOnlyID || f.waitForEnd || f.followLog {
		a.warnStuckJob(ctx, c, j) // a script may wait for ever as well
	}
	if f.followLog {
		if err := a.followLog(ctx, c, j.ID); err != nil {
			return waitInterruptedError(ctx, j.ID, err)
		}
	}
	if (f.followLog || f.waitForEnd) && !j.State.Terminal() {
		id := j.ID
		if j, err = c.Wait(ctx, id); err != nil {
			return waitInterruptedError(ctx, id, err)
		}
	}
	switch {
	case a.out.JSONMode:
		if err := a.out.PrintJSON(j); err != nil {
			return idNotPrintedError(j.ID, err)
		}
	case f.printOnlyID:
		a.out.Printf("%d\n", j.ID)
		if err := a.out.Err(); err != nil {
			return idNotPrintedError(j.ID, err)
		}
	}
	if f.waitForEnd || f.followLog {
		return a.reportJobOutcome(j, !f.printOnlyID && !a.out.JSONMode)
	}
	return nil
}

// warnStuckJob says why a job that was just submitted does not begin, if nothing will happen
// to it by itself. That it can't be found out is no reason to fail: the job is recorded.
func (a *app) warnStuckJob(ctx context.Context, c *client.Client, j *job.Job) {
	if j.State != job.Pending {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if e, err := c.Explain(ctx, j.ID); err == nil {
		a.warnWhyBlocked(e.Stuck, e.Reasons)
	}
}

// warnWhyBlocked tells reasons for which something waits: all when nothing happens to it by itself, or
// all agents are cordoned, and pauses also when they have an end.
func (a *app) warnWhyBlocked(stuck bool, reasons []string) {
	cordoned := func(reason string) bool { return strings.Contains(reason, " is cordoned ") }
	stuck = stuck || len(reasons) > 0 && !slices.ContainsFunc(reasons, func(reason string) bool { return !cordoned(reason) })
	for _, reason := range reasons {
		if stuck || strings.Contains(reason, " is paused ") {
			a.out.StderrPrintf("warning: %s\n", output.Sanitize(reason))
		}
	}
}

func jobReadyAtSuffix(j *job.Job) string {
	switch {
	case j.State != job.Scheduled:
		return ""
	case j.ReadyAt == 0:
		return ", " + dependencyText(j)
	}
	return ", ready at " + j.ReadyAt.String()
}

// submitInterruptedError is the error of submitting a job when no node has answered.
func submitInterruptedError(ctx context.Context, s api.Submission, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return &exit.Error{
		Code: exit.Interrupted, Message: "interrupted before a node has answered; the job may have been recorded",
		Hint: fmt.Sprintf("`orrery job ls --type %s` shows whether it was", s.Type),
	}
}

// idNotPrintedError is the error of a job that was recorded, and whose id could not be written to
// stdout. Who takes it for a refusal submits the job a second time.
func idNotPrintedError(id job.ID, err error) error {
	return exit.Failuref(fmt.Sprintf("don't submit it again; `orrery job show %d` shows it", id), "job %d was submitted, but its id could not be written: %s", id, err)
}

// waitInterruptedError is the error of waiting for a job that goes on without us.
func waitInterruptedError(ctx context.Context, id job.ID, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return &exit.Error{
		Code: exit.Interrupted, Message: fmt.Sprintf("interrupted; job %d goes on", id),
		Hint: fmt.Sprintf("`orrery job wait %d` waits for it, `orrery job cancel %d` stops it", id, id),
	}
}
