package cli

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"strings"
	"sync"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobLogsCmd(a *app) *cobra.Command {
	var opts client.LogOptions
	var raw bool
	cmd := &cobra.Command{
		Use:   "logs ID",
		Short: "Show the log of a job",
		Long: `Show the log of a job's latest attempt. For a job with durable steps, show what all its steps
logged. With --follow, stream the log until the job finishes. The exit code is then 3 unless
the job completed.`,
		Example: `  orrery job logs 42 --tail 100
  orrery job logs 42 --follow
  orrery job logs 42 --attempt 1 --raw > output.txt`,
		Args: oneArg("a job ID"),
		RunE: withID("job", func(ctx context.Context, id job.ID) error {
			if opts.Attempt < 0 || opts.Tail < 0 {
				return exit.Usagef("--attempt and --tail cannot be negative")
			}
			return a.showJobLog(ctx, id, opts, raw)
		}),
	}

	flags := cmd.Flags()
	flags.BoolVarP(&opts.Follow, "follow", "f", false, "stream the log until the job finishes")
	flags.IntVar(&opts.Tail, "tail", 0, "`number` of lines to show from the end of the log")
	flags.IntVar(&opts.Attempt, "attempt", 0, "`number` of the only attempt to show, starting at 1")
	flags.BoolVar(&raw, "raw", false, "print the text unchanged, without timestamps or levels; fail if lines were dropped")
	return cmd
}

// showJobLog prints a log. After following it, showJobLog also reports how the job ended.
func (a *app) showJobLog(ctx context.Context, id job.ID, opts client.LogOptions, raw bool) error {
	if opts.Follow {
		opts.Follow = a.prepareToFollowLog(ctx, id)
	}
	if err := a.showLog(ctx, id, opts, raw); err != nil || !opts.Follow {
		return err
	}

	j, err := a.client.Jobs.Get(ctx, id)
	if err != nil {
		return err
	}
	if j.State.Waiting() || j.State.Active() {
		return nil
	}
	return a.reportJobOutcome(j)
}

func (a *app) showLog(ctx context.Context, id job.ID, opts client.LogOptions, raw bool) error {
	p := logPrinter{app: a, raw: raw}
	if err := p.printLog(ctx, a.logLines(ctx, id, opts), id, opts, ""); err != nil {
		return err
	}
	if p.lines == 0 && !opts.Follow {
		return a.explainEmptyLog(ctx, id, opts.Attempt)
	}
	return nil
}

// logPrinter prints the logs of jobs. It is safe for concurrent use.
type logPrinter struct {
	*app
	raw bool

	mu    sync.Mutex // guards the output and lines
	lines int
}

// printLog prints a job's log. If step is not empty, it labels each line. Dropped lines are noted on
// stderr. A program cannot see that note, so with --raw, and with --json unless the exit code reports the
// job's outcome, they also cause an error after the log is printed.
func (p *logPrinter) printLog(
	ctx context.Context, lines iter.Seq2[api.LogLine, error], id job.ID, opts client.LogOptions, step string,
) error {
	var gapErr error
	noteGap := func(gap *api.LogGap) {
		if p.raw || p.out.JSONMode && !opts.Follow {
			gapErr = exit.Failuref("", "the log of job %d is incomplete", id)
		}
		if gap.Bytes == 0 { // the size is unknown
			p.notef(step, "… %s dropped", textutil.FormatCount(gap.Lines, "line"))
			return
		}
		p.notef(step, "… %s (%d bytes) dropped", textutil.FormatCount(gap.Lines, "line"), gap.Bytes)
	}

	marker := attemptMarker{logPrinter: p, job: id, step: step, wantsAll: opts.Attempt == 0 && opts.Tail == 0}
	for line, err := range lines {
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if gap := line.GapBefore(); gap != nil {
			noteGap(gap)
		}
		if !p.out.JSONMode && !p.raw {
			marker.mark(ctx, line.Attempt)
		}
		if err := p.printLine(line, id, step); err != nil {
			return err
		}
	}
	return gapErr
}

func (p *logPrinter) printLine(line api.LogLine, id job.ID, step string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lines++

	switch {
	case p.out.JSONMode && step != "":
		return p.out.PrintJSONLine(stepLogLine{Step: step, Job: id, LogLine: line})
	case p.out.JSONMode:
		return p.out.PrintJSONLine(line)
	case p.raw && line.Continued:
		p.out.Printf("%s", line.Text)
	case p.raw:
		p.out.Printf("%s\n", line.Text)
	default:
		ellipsis := ""
		if line.Continued {
			ellipsis = " …"
		}
		text := output.Sanitize(strings.TrimPrefix(line.Text, "\r")) // each state of a progress bar gets its own row
		p.out.Printf("%s%s %-6s %s\n", stepPrefix(step), line.Time.Time().Local().Format("15:04:05.000"), line.Level, text+ellipsis)
	}
	return p.out.Err()
}

// notef prints a line about a log to stderr.
func (p *logPrinter) notef(step, format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.out.StderrPrintf("%s%s\n", stepPrefix(step), fmt.Sprintf(format, args...))
}

// logLines reads a log. opts.Attempt is the number that the CLI shows. For a job with durable steps, that can
// cover several stored attempts, because each resumption is stored as an attempt of its own.
func (a *app) logLines(ctx context.Context, id job.ID, opts client.LogOptions) iter.Seq2[api.LogLine, error] {
	if opts.Attempt == 0 {
		return a.client.Jobs.Logs(ctx, id, opts)
	}
	j, err := a.client.Jobs.Get(ctx, id)
	// An error from Get can be ignored, because the request for the log fails in the same way.
	if err != nil || !j.UsesSteps() {
		return a.client.Jobs.Logs(ctx, id, opts)
	}

	numbers, err := storedAttemptNumbers(j, opts.Attempt)
	if opts.Follow || opts.Tail > 0 {
		err = exit.Usagef("for a job with durable steps, --attempt cannot be combined with --follow or --tail")
	}
	return func(yield func(api.LogLine, error) bool) {
		if err != nil {
			yield(api.LogLine{}, err)
			return
		}
		for _, number := range numbers {
			opts.Attempt = number
			for line, err := range a.client.Jobs.Logs(ctx, id, opts) {
				if !yield(line, err) {
					return
				}
			}
		}
	}
}

// attemptMarker marks where a log starts over with a new attempt. The attempts of a job with durable steps
// continue each other, so they get no marks.
type attemptMarker struct {
	*logPrinter
	job      job.ID
	step     string
	wantsAll bool // whether the user asked for the whole log
	current  int  // the attempt of the previous line, or 0
	durable  bool // whether the job is known to have durable steps
}

// mark must be called before each line is printed. When the attempt changes, it prints the new number.
// For a job with durable steps, it only notes, before the first line, that older logs were dropped.
func (m *attemptMarker) mark(ctx context.Context, attempt int) {
	previous := m.current
	m.current = attempt
	if attempt == previous || attempt == 1 || m.durable {
		return
	}

	j, err := m.client.Jobs.Get(ctx, m.job)
	m.durable = err == nil && j.Steps != nil
	isFirstLine := previous == 0
	switch {
	case !m.durable && !isFirstLine:
		m.notef(m.step, "attempt %d", attempt)
	case m.durable && isFirstLine && m.wantsAll && j.AttemptsDropped > 0:
		m.notef(m.step, "… a job keeps only the log of its last %d attempts and suspensions", job.MaxAttemptsKept)
	}
}

// prepareToFollowLog prints a note if the job has not started yet, and reports whether its log can be
// followed. A trimmed job's log cannot: the stream would be empty, whereas a plain request returns an
// error that explains the trimming.
func (a *app) prepareToFollowLog(ctx context.Context, id job.ID) bool {
	j, err := a.client.Jobs.Get(ctx, id)
	if err != nil {
		return true // the request for the log will report the same problem
	}
	if j.LatestAttemptNumber() == 0 && j.State.Waiting() {
		a.out.StderrPrintf("job %d is %s and has not started; run %s to see why\n", id, j.State, a.command("job show %d", id))
	}
	return !j.Trimmed
}

// explainEmptyLog prints the reason why a job's log is empty.
func (a *app) explainEmptyLog(ctx context.Context, id job.ID, attempt int) error {
	j, err := a.client.Jobs.Get(ctx, id)
	if err != nil {
		return err
	}

	isNewest := attempt == 0 || attempt == j.AttemptCount()
	switch {
	case j.Trimmed:
		return exit.Failuref("", "the log of job %d was removed, because the database reached retention_size", id)
	case a.out.JSONMode:
	case j.LatestAttemptNumber() == 0 && j.State.Waiting():
		a.out.StderrPrintf("job %d is %s and has not started, so it has no log; run %s to see why\n",
			id, j.State, a.command("job show %d", id))
	case j.LatestAttemptNumber() == 0:
		a.out.StderrPrintf("job %d never started, so it has no log; run %s for details\n", id, a.command("job show %d", id))
	case isNewest && j.State.Active():
		a.out.StderrPrintf("job %d is %s and has no log output yet; use --follow to stream it\n", id, j.State)
	case attempt == 0 && j.Steps == nil && j.LatestAttemptNumber() > 1:
		a.out.StderrPrintf("attempt %d of job %d has no log output; use --attempt to show an earlier attempt\n",
			j.LatestAttemptNumber(), id)
	default:
		a.out.StderrPrintf("job %d has no log output\n", id)
	}
	return nil
}
