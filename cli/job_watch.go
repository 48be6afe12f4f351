package cli

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobWatchCmd(a *app) *cobra.Command {
	var opts client.WatchOptions
	var raw bool
	cmd := &cobra.Command{
		Use:   "watch ID",
		Short: "Stream a job's state, log, progress and output",
		Long: `Stream a job's state changes, log, progress and output until the job finishes. The output
is the data that the handler sends while it runs. It is written to stdout, and everything
else to stderr. The last 1 MiB of JSON output is stored, so you can also read it after the job
has finished. Raw bytes are available only until a minute after their attempt ends.

If you read the output more slowly than the handler sends it, the handler has to wait. Pass
--drop-if-slow to drop output instead.

The exit code is 0 if the job completed, and 3 if it finished in any other state. It is 1 if
the job completed, but output is missing or masked, or includes output that a retry replaced.
A retry replaces the output since the last completed step or checkpoint, or all of it if there
is none.

With --raw, the command stops as soon as output is missing (exit code 1) or replaced (exit
code 3).`,
		Example: `  orrery job watch 42
  orrery job watch 42 --raw > dump.sql
  orrery job watch 42 --json | jq -c .progress`,
		Args: oneArg("a job ID"),
		RunE: withID("job", func(ctx context.Context, id job.ID) error {
			w := jobWatch{app: a, opts: opts, raw: raw, printed: map[int]bool{}, replaced: map[int]bool{}}
			return w.run(ctx, id)
		}),
	}

	flags := cmd.Flags()
	flags.IntVar(&opts.Attempt, "attempt", 0, "attempt `number` to start streaming from (default: where the current output begins)")
	flags.StringVar(&opts.After, "after", "", "resume after the stream event with this `id`, as shown by --json")
	flags.BoolVar(&opts.DropIfSlow, "drop-if-slow", false, "drop output that is read too slowly instead of slowing down the handler")
	flags.BoolVar(&raw, "raw", false, "print only the output, without state changes, log or progress")
	return cmd
}

// jobWatch prints a job's stream and checks that the printed output is complete.
type jobWatch struct {
	*app
	opts client.WatchOptions
	raw  bool

	printed      map[int]bool // the attempts whose output was printed
	replaced     map[int]bool // the attempts with a discard event
	missingBytes int64
}

// run prints the job's stream until the job finishes. It fails if the job did not complete, or if the
// printed output is incomplete.
func (w *jobWatch) run(ctx context.Context, id job.ID) error {
	if w.opts.Attempt > 1 {
		// For a job with durable steps, the attempt numbers that the CLI shows differ from the stored ones.
		// An error from Get can be ignored, because the stream fails in the same way.
		j, err := w.client.Jobs.Get(ctx, id)
		if err == nil && j.UsesSteps() {
			numbers, err := storedAttemptNumbers(j, w.opts.Attempt)
			if err != nil {
				return err
			}
			w.opts.Attempt = numbers[0]
		}
	}

	for part, err := range w.client.Jobs.Watch(ctx, id, w.opts) {
		if err != nil {
			return err
		}
		if w.raw {
			err = w.showRaw(ctx, id, &part)
		} else {
			err = w.showJobWatchEvent(ctx, id, &part)
		}
		if err != nil {
			return err
		}

		w.missingBytes += part.Missing
		if part.Discard > 0 {
			w.replaced[part.Attempt] = true
		}
		if len(part.Data)+len(part.DataBytes) > 0 {
			w.printed[part.Attempt] = true
		}
	}

	j, err := w.client.Jobs.Get(ctx, id)
	if err != nil {
		return err
	}
	if j.Trimmed {
		w.out.StderrPrintf("%s\n", jobResultText(j))
	}
	if err := w.reportJobOutcome(j); err != nil {
		return err
	}
	return w.checkOutput(j)
}

// showRaw prints the output in part. It fails as soon as the output can no longer be complete.
func (w *jobWatch) showRaw(ctx context.Context, id job.ID, part *api.JobPart) error {
	isReplaced := part.Discard > 0
	if part.State.Waiting() && len(w.printed) > 0 {
		// The job has sent output and is waiting again. Without steps or checkpoints, its next attempt starts the
		// output over, so fail now instead of waiting for that attempt.
		j, err := w.client.Jobs.Get(ctx, id)
		if err != nil {
			return err
		}
		isReplaced = !j.KeepsOutput()
	}

	switch {
	case isReplaced:
		return &exit.Error{
			Code:    exit.JobFailed,
			Message: "the output is incomplete, because the attempt that sent it did not complete",
			Hint:    "run " + w.app.command("job show %d", id) + " for details",
		}
	case part.Missing > 0:
		return missingOutputError(part.Missing)
	}
	w.printJobOutput(part)
	return w.out.Err()
}

// checkOutput returns an error if the printed output of a completed job is not its whole output:
//   - Bytes were dropped, and the user did not allow that with --drop-if-slow.
//   - A secret in the output was masked, which discards the job's result.
//   - A snoozed attempt sent output that was not printed, and the user did not choose where to start.
//   - Printed output was replaced by a retry. JSON mode is exempt, because it prints the discard events.
func (w *jobWatch) checkOutput(j *job.Job) error {
	if w.missingBytes > 0 && !w.opts.DropIfSlow {
		return missingOutputError(w.missingBytes)
	}
	if j.ResultDiscarded && len(j.Secrets) > 0 && len(w.printed) > 0 {
		return exit.Failuref("keep secrets out of the job's output and result", "job %d completed, but its output may have been masked", j.ID)
	}

	choseStart := w.opts.Attempt > 0 || w.opts.After != ""
	for _, attempt := range j.Attempts {
		switch {
		case attempt.Outcome.Postpones() && !j.KeepsOutput(): // the next attempt continues the work
			if attempt.OutputBytes > 0 && !w.printed[attempt.Number] && !choseStart {
				return exit.Failuref("choose where to start with --attempt",
					"the output is incomplete: attempt %d sent output before it was snoozed", attempt.Number)
			}
		case w.printed[attempt.Number] && w.replaced[attempt.Number] && !w.out.JSONMode:
			return exit.Failuref("run the command again to get only the final output",
				"job %d completed, but stdout includes output from attempt %d, which a retry replaced", j.ID, j.AttemptCountAt(attempt.Number))
		}
	}
	return nil
}

func missingOutputError(bytes int64) error {
	return exit.Failuref("only the last 1 MiB of JSON output is stored, and no raw bytes; start watching before the job runs, or save the data as an artifact",
		"the output is incomplete: %d bytes are no longer available", bytes)
}

func (a *app) printJobOutput(part *api.JobPart) {
	if len(part.Data) > 0 {
		a.out.Printf("%s\n", part.Data)
	} else if len(part.DataBytes) > 0 {
		a.out.Printf("%s", part.DataBytes)
	}
}

func (a *app) showJobWatchEvent(ctx context.Context, id job.ID, part *api.JobPart) error {
	switch {
	case a.out.JSONMode:
		return a.out.PrintJSONLine(part)
	case part.Line != nil:
		a.out.StderrPrintf("%s %-6s %s\n",
			part.Line.Time.Time().Local().Format("15:04:05.000"), part.Line.Level, output.Sanitize(part.Line.Text))
	case part.Progress != nil:
		a.out.StderrPrintf("%s\n", jobProgressText(*part.Progress))
	case part.Missing > 0:
		a.out.StderrPrintf("… %d bytes of output dropped\n", part.Missing)
	case part.Discard > 0:
		a.out.StderrPrintf("%s\n", part)
	case part.End != nil:
		a.out.StderrPrintf("%s\n", part.End.State)
	case part.State == job.Scheduled && a.isSuspended(ctx, id):
		a.out.StderrPrintf("suspended\n")
	case part.State != 0:
		a.out.StderrPrintf("%s\n", part.State)
	default:
		a.printJobOutput(part)
	}
	return a.out.Err()
}

// isSuspended reports whether a job is known to be suspended.
func (a *app) isSuspended(ctx context.Context, id job.ID) bool {
	j, err := a.client.Jobs.Get(ctx, id)
	return err == nil && j.IsSuspended()
}
