package cli

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobLogsCmd(a *app) *cobra.Command {
	var opts client.LogOptions
	var raw bool
	cmd := &cobra.Command{
		Use:   "logs ID",
		Short: "Show the log of a job",
		Long: `Show the log of a job: of its newest attempt, or with --follow of all that come
until the job has ended.`,
		Example: `  orrery job logs 42 --tail 100
  orrery job logs 42 --follow
  orrery job logs 42 --attempt 1 --raw > output.txt`,
		Args: requireArgCount(1, 1, "the id of a job"),
		RunE: a.withID("job", func(ctx context.Context, c *client.Client, id job.ID) error {
			if opts.Attempt < 0 || opts.Tail < 0 {
				return exit.Usagef("--attempt and --tail count from 1")
			}
			if opts.Follow {
				a.noteJobNotStarted(ctx, c, id)
			}
			return a.showLog(ctx, c, id, opts, raw)
		}),
	}
	flags := cmd.Flags()
	flags.BoolVarP(&opts.Follow, "follow", "f", false, "go on until the job has ended")
	flags.IntVar(&opts.Tail, "tail", 0, "only the last `lines`")
	flags.IntVar(&opts.Attempt, "attempt", 0, "of this attempt instead of the newest")
	flags.BoolVar(&raw, "raw", false, "only the text, unchanged")
	return cmd
}

// followLog shows the log until the job has ended.
func (a *app) followLog(ctx context.Context, c *client.Client, id job.ID) error {
	if a.out.JSONMode {
		return nil // the one document to come has no room for lines
	}
	return a.showLog(ctx, c, id, client.LogOptions{Follow: true}, false)
}

func (a *app) showLog(ctx context.Context, c *client.Client, id job.ID, opts client.LogOptions, raw bool) error {
	opts.OnGap = func(cut api.LogGap) {
		a.out.StderrPrintf("… %s of %d bytes are missing here\n", textutil.Plural(cut.Lines, "line"), cut.Bytes)
	}
	attempt, n := 0, 0
	for l, err := range c.Logs(ctx, id, opts) {
		if err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return err
		}
		n++
		switch {
		case a.out.JSONMode:
			if err := a.out.PrintJSONLine(l); err != nil {
				return err
			}
		case raw:
			a.out.Printf("%s", l.Text)
			if !l.Continued {
				a.out.Printf("\n")
			}
		default:
			if attempt != 0 && attempt != l.Attempt {
				a.out.StderrPrintf("attempt %d\n", l.Attempt)
			}
			attempt = l.Attempt
			more := ""
			if l.Continued {
				more = " …"
			}
			a.out.Printf("%s %-6s %s\n", l.Time.Time().Local().Format("15:04:05.000"), l.Level, output.Sanitize(l.Text)+more)
		}
		if err := a.out.Err(); err != nil {
			return err
		}
	}
	if n == 0 && !opts.Follow && !a.out.JSONMode {
		return a.explainEmptyLog(ctx, c, id, opts.Attempt)
	}
	return nil
}

// noteJobNotStarted tells who follows the log of a job that it has not begun. That this can't be
// found out is no reason to fail: following it will say why.
func (a *app) noteJobNotStarted(ctx context.Context, c *client.Client, id job.ID) {
	if j, err := c.Get(ctx, id); err == nil && j.LatestAttemptNumber() == 0 && j.State.Waiting() {
		a.out.StderrPrintf("job %d is %s and has not begun; `orrery job show %d` says why it waits\n", id, j.State, id)
	}
}

// explainEmptyLog says why there is nothing to show of a job's log.
func (a *app) explainEmptyLog(ctx context.Context, c *client.Client, id job.ID, attempt int) error {
	j, err := c.Get(ctx, id)
	if err != nil {
		return err
	}
	newest := attempt == 0 || attempt == j.LatestAttemptNumber()
	switch {
	case j.LatestAttemptNumber() == 0 && j.State.Waiting():
		a.out.StderrPrintf("job %d is %s and has not begun, so it has no log; `orrery job show %d` says why it waits\n", id, j.State, id)
	case j.LatestAttemptNumber() == 0:
		a.out.StderrPrintf("job %d has never begun, so it has no log; `orrery job show %d` says what became of it\n", id, id)
	case newest && j.State.Active():
		a.out.StderrPrintf("job %d is %s and has logged nothing yet; --follow shows what comes\n", id, j.State)
	case attempt == 0 && j.LatestAttemptNumber() > 1:
		a.out.StderrPrintf("attempt %d of job %d has logged nothing; --attempt shows the log of an earlier one\n", j.LatestAttemptNumber(), id)
	default:
		a.out.StderrPrintf("job %d has logged nothing\n", id)
	}
	return nil
}
