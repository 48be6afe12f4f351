package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// submitFlags holds the flags of `job submit` that do not map directly to a field of
// api.Submission.
type submitFlags struct {
	jobFlags
	waitForEnd  bool
	followLog   bool
	printOnlyID bool
	explainOnly bool
}

func (f *submitFlags) waits() bool { return f.waitForEnd || f.followLog }

func newJobSubmitCmd(a *app) *cobra.Command {
	var submission api.Submission
	var f submitFlags
	cmd := &cobra.Command{
		Use:   "submit TYPE [flags] [-- ARGV...]",
		Short: "Submit a job",
		Long: `Submit (enqueue) a job. When the command returns, the job is stored durably.

The payload can be any JSON value. Pass it inline, as @FILE to read a file, or as - to read
stdin. Arguments after "--" become the payload {"argv": [...]} for the exec job type, which
runs on agents started with "orrery agent start --exec". See "orrery agent start --help" and
/docs/reference/builtin-handlers for the payloads of the built-in job types.

The following flags take comma-separated options. For details, see
/docs/guides/deduplication, /docs/guides/dependencies and /docs/guides/limits.
  --unique=by=/customer,period=1h,on_conflict=reject     (the first = is required)
  --debounce key=search,wait=10s,max_wait=1m
  --collect key=mails,max=100,wait=30s
  --depends-on 41,42,on_failure=wait
  --concurrency api=10,units=2,when_full=drop
  --rate api=100/1m,burst=10`,
		Example: `  orrery job submit echo --payload '{"hello":"world"}' --wait
  orrery job submit exec --follow -- uname -a
  orrery job submit report.build --payload @report.json --queue slow --delay 10m
  orrery job submit report.build --unique=/customer --payload '{"customer":7}'
  cat import.json | orrery job submit import --payload - --idempotency-key import-2027-01-31`,
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); dash >= 0 {
				args = args[:dash]
			}

			// A single extra argument is usually a value that has lost its flag, so suggest the flag.
			err := oneArg("a job type (put any command to run after --)")(cmd, args)
			if usageErr, ok := errors.AsType[*exit.Error](err); ok && len(args) == 2 {
				extra := args[1]
				if submission.Unique != nil && strings.Contains(extra, "=") {
					usageErr.Hint = "put an equals sign between --unique and its options: --unique=" + output.CollapseAndTruncate(extra, 40)
				} else if strings.IndexAny(extra, `{["@`) == 0 { // it starts like JSON or @FILE
					usageErr.Hint = `pass the payload with --payload, as in --payload '{"name":"Ada"}' or --payload @FILE`
				}
			}
			return err
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			submission.Type = args[0]
			if submission.Delay != 0 && !submission.RunAt.IsZero() {
				return exit.Usagef("specify --delay or --run-at, not both")
			}
			if err := flagtypes.RejectExplicitZero(cmd, "expires-in", "lease", "retention"); err != nil {
				return err
			}

			keepZeroDelay(cmd, &submission)
			if err := f.fillPayload(a, cmd, &submission, args); err != nil {
				return err
			}
			if f.explainOnly && (f.waits() || f.printOnlyID) {
				return exit.Usagef("--explain does not submit the job, so it cannot be combined with --wait, --follow or --quiet")
			}
			if f.explainOnly {
				return a.explainSubmission(cmd.Context(), submission)
			}
			return a.submitJob(cmd.Context(), submission, f)
		},
	}

	flags := cmd.Flags()
	f.register(cmd, &submission, false)
	flags.BoolVar(&f.waitForEnd, "wait", false, "wait for the job to finish, and exit with code 3 unless it completes")
	flags.BoolVar(&f.followLog, "follow", false, "like --wait, but also stream the job's log")
	flags.BoolVarP(&f.printOnlyID, "quiet", "q", false, "print only the job ID")
	flags.BoolVar(&f.explainOnly, "explain", false, "predict what would happen to the job without submitting it")
	return cmd
}

func (a *app) submitJob(ctx context.Context, submission api.Submission, f submitFlags) error {
	j, outcome, err := a.client.SubmitWithOutcome(ctx, submission)
	if err != nil {
		return a.submitInterruptedError(ctx, submission, err)
	}
	if outcome != 0 && !f.printOnlyID && !a.out.JSONMode {
		a.out.StderrPrintf("deduplicated: job %d %s\n", j.ID, deduplicationText(outcome))
	}
	return a.reportSubmittedJob(ctx, j, f)
}

// deduplicationText describes the effect of a deduplicated submission on the existing job.
func deduplicationText(outcome job.DedupOutcome) string {
	switch outcome {
	case job.DedupReplaced:
		return "was updated with this submission"
	case job.DedupDebounced:
		return "was updated with this submission and postponed"
	case job.DedupCollected:
		return "now includes this payload"
	default:
		return "already exists"
	}
}

// reportSubmittedJob prints a submitted job. With --wait, it also waits for the job to finish. With
// --follow, it streams the job's log while it waits.
//
// Human-readable output names the job before the wait. With --json or --quiet, the job is printed once,
// after the wait, so that the JSON holds its final state.
func (a *app) reportSubmittedJob(ctx context.Context, j *job.Job, f submitFlags) (err error) {
	isForHumans := !a.out.JSONMode && !f.printOnlyID
	if isForHumans {
		a.out.Printf("job %d %s: %s in queue %s%s\n", j.ID, j.StateLabel(), j.Title(), j.Queue, jobReadyAtSuffix(j))
		if err := a.out.Err(); err != nil {
			return a.idNotPrintedError(j.ID, err)
		}
	}
	if isForHumans || f.waits() { // even a script needs the warning if it could wait forever
		a.warnStuckJob(ctx, j)
	}

	if f.waits() {
		isExplained := j.State == job.Pending // warnStuckJob has already checked why a pending job is waiting
		stop := a.watchWaitingJob(ctx, j.ID, isExplained)
		defer stop()
	}
	if f.followLog && !a.out.JSONMode { // JSON output must be a single document
		if err := a.showLog(ctx, j.ID, client.LogOptions{Follow: true}, false); err != nil {
			return a.waitInterruptedError(ctx, j.ID, err)
		}
	}
	if f.waits() && !j.State.Terminal() {
		id := j.ID
		j, err = a.client.Wait(ctx, id)
		if err != nil {
			return a.waitInterruptedError(ctx, id, wrapf(err, "job %d was submitted, but waiting for it failed", id))
		}
	}

	switch {
	case a.out.JSONMode:
		if err := a.out.PrintJSON(j); err != nil {
			return a.idNotPrintedError(j.ID, err)
		}
	case f.printOnlyID:
		a.out.Printf("%d\n", j.ID)
		if err := a.out.Err(); err != nil {
			return a.idNotPrintedError(j.ID, err)
		}
	}

	if !f.waits() {
		return nil
	}
	if f.printOnlyID && !a.out.JSONMode && !j.ResultDiscarded {
		return a.reportJobOutcome(j)
	}
	return a.reportJobResult(j)
}

// warnStuckJob prints a warning if a pending job cannot start without intervention. It ignores errors,
// because the submission has already succeeded.
func (a *app) warnStuckJob(ctx context.Context, j *job.Job) {
	if j.State != job.Pending {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if explanation, err := a.client.Jobs.Explain(ctx, j.ID); err == nil {
		a.warnWhyBlocked(explanation.Stuck, a.reasonLines(explanation.Reasons), explanation.Warnings)
	}
}

// warnWhyBlocked prints the warnings from the explanation of a job or batch. If it is stuck,
// warnWhyBlocked prints all reasons instead.
func (a *app) warnWhyBlocked(stuck bool, reasons, warnings []string) {
	if stuck {
		warnings = reasons
	}
	for _, warning := range warnings {
		a.out.StderrPrintf("warning: %s\n", output.Sanitize(warning))
	}
}

func jobReadyAtSuffix(j *job.Job) string {
	switch {
	case j.State != job.Scheduled:
		return ""
	case j.JobAhead != 0:
		return ", " + orderText(j)
	case j.AwaitsTurn:
		return ", " + turnText(j)
	case j.ReadyAt == 0:
		return ", " + dependencyText(j)
	}
	return ", ready at " + j.ReadyAt.String()
}

// submitInterruptedError returns the error to report for a failed submission. If the user
// interrupted the submission, the error explains that the job may or may not have been submitted.
// Otherwise, the result is err.
func (a *app) submitInterruptedError(ctx context.Context, submission api.Submission, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return &exit.Error{
		Code:    exit.Interrupted,
		Message: "interrupted before the node responded; the job may have been submitted",
		Hint:    "run " + a.command("job ls --type %s", submission.Type) + " to check",
	}
}

// idNotPrintedError returns the error to report when a job was submitted, but writing the job's ID
// to stdout failed. The message states that the submission succeeded, so that the user does not
// assume a rejection and submit a duplicate job.
func (a *app) idNotPrintedError(id job.ID, err error) error {
	return exit.Failuref("do not submit it again; see "+a.command("job show %d", id),
		"job %d was submitted, but its ID could not be printed: %s", id, err)
}

// waitInterruptedError returns the error to report when waiting for a job fails. If the user
// interrupted the wait, the error explains that the job was not cancelled. Otherwise, the result is
// err.
func (a *app) waitInterruptedError(ctx context.Context, id job.ID, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return &exit.Error{
		Code:    exit.Interrupted,
		Message: fmt.Sprintf("interrupted; job %d was not cancelled", id),
		Hint:    fmt.Sprintf("wait for it with %s, or cancel it with %s", a.command("job wait %d", id), a.command("job cancel %d", id)),
	}
}
