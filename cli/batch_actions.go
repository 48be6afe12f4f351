package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// batchCreateFlags are those of `batch create`.
type batchCreateFlags struct {
	api.BatchDefinition
	onSuccessJobArg, onFailureJobArg, onCompleteJobArg string
	jobInputFlags                                      batchInputFlags
	waitForEnd, printOnlyID                            bool
}

func newBatchCreateCmd(a *app) *cobra.Command {
	var f batchCreateFlags
	cmd := &cobra.Command{
		Use:   "create [FILE]",
		Short: "Make a batch of jobs",
		Long: `Make a batch of the jobs in a file, or of those that come on stdin with "-": one on each
line, as JSON with the fields of POST /v1/jobs. With --type a line is only the payload.
All jobs are in the batch before it can end, however many there are.

A callback is a type of job, or a job as JSON. It is made once.`,
		Example: `  orrery batch create jobs.ndjson --on-success report --wait
  seq 1000 | orrery batch create - --type echo --on-failure '{"type":"page","queue":"urgent"}'
  orrery batch create --open --description "import of May"`,
		Args: requireArgCount(0, 1, "a file with jobs, or - for stdin"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && !f.Open {
				return exit.Usagef("which jobs? Name a file, or - for stdin").
					WithHint("--open leaves the batch open for jobs that `orrery batch add` adds")
			}
			for _, x := range []struct {
				flag, text string
				to         **api.ScheduleTemplate
			}{{"on-success", f.onSuccessJobArg, &f.OnSuccess}, {"on-failure", f.onFailureJobArg, &f.OnFailure}, {"on-complete", f.onCompleteJobArg, &f.OnComplete}} {
				callback, err := parseBatchCallback(x.flag, x.text)
				if err != nil {
					return err
				}
				*x.to = (*api.ScheduleTemplate)(callback)
			}
			return a.createBatch(cmd.Context(), &f, args)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.Description, "description", "", "what it is for")
	flags.StringSliceVar(&f.Tags, "tag", nil, "`tags` to find it by")
	flags.Var(flagtypes.KeyValues(&f.Metadata), "meta", "metadata, `key=value`; may be repeated")
	flags.Var(flagtypes.ID(&f.Parent), "parent", "`id` of a batch that shall not end before it")
	flags.BoolVar(&f.Open, "open", false, "leave it open for more jobs")
	flags.StringVar(&f.onSuccessJobArg, "on-success", "", "`job` to make when every job has completed")
	flags.StringVar(&f.onFailureJobArg, "on-failure", "", "`job` to make when not every job has completed")
	flags.StringVar(&f.onCompleteJobArg, "on-complete", "", "`job` to make at its end, however that is")
	f.jobInputFlags.register(cmd)
	flags.BoolVar(&f.waitForEnd, "wait", false, "wait for its end; exit code 3 when that is a bad one")
	flags.BoolVarP(&f.printOnlyID, "quiet", "q", false, "print only its id")
	return cmd
}

// parseBatchCallback reads a job that is given as its type or as JSON; nil for none.
func parseBatchCallback(flag, text string) (*api.Submission, error) {
	if text = strings.TrimSpace(text); text == "" {
		return nil, nil
	}
	if text[0] != '{' {
		return &api.Submission{Type: text}, nil
	}
	s, err := parseSubmission([]byte(text))
	if err != nil {
		return nil, exit.Usagef("--%s: %s", flag, err)
	}
	return &s, nil
}

func (a *app) createBatch(ctx context.Context, f *batchCreateFlags, args []string) error {
	from, err := f.jobInputFlags.openSubmissionReader(a, args)
	if err != nil {
		return err
	}
	defer from.close()
	c, err := a.newClient()
	if err != nil {
		return err
	}
	// The batch is open until all jobs are in it: in one request, unless they are many.
	d := f.BatchDefinition
	if d.Jobs, err = from.readJobsForOneRequest(); err != nil {
		return err
	}
	d.Open = d.Open || !from.eof
	b, err := c.CreateBatch(ctx, d, f.jobInputFlags.submitterAttempt)
	if err != nil {
		return err
	}
	if err := a.addRemainingJobs(ctx, c, b.ID, from, f.jobInputFlags.submitterAttempt); err != nil {
		return err
	}
	last := &b.Batch
	if d.Open != f.Open {
		last, err = c.CloseBatch(ctx, b.ID)
	} else if from.jobsRead > len(d.Jobs) {
		last, err = c.Batch(ctx, b.ID)
	}
	if err != nil {
		return partialBatchError(b.ID, from.jobsRead, err)
	}
	switch {
	case a.out.JSONMode && !f.waitForEnd:
		return a.out.PrintJSON(last)
	case f.printOnlyID:
		a.out.Printf("%d\n", b.ID)
	case !a.out.JSONMode:
		a.out.Printf("batch %d %s, with %s\n", b.ID, batchStatePhrase(last.State), textutil.Plural(last.Progress.Total, "job"))
	}
	if f.waitForEnd || !a.out.JSONMode && !f.printOnlyID {
		a.warnStuckBatch(ctx, c, last)
	}
	if f.waitForEnd {
		return a.waitBatch(ctx, c, b.ID)
	}
	return nil
}

// warnStuckBatch says why a batch that was just made does not come to its end, if nothing will
// happen to its jobs by itself.
func (a *app) warnStuckBatch(ctx context.Context, c *client.Client, b *api.Batch) {
	if b.State != job.BatchRunning {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if e, err := c.ExplainBatch(ctx, b.ID); err == nil {
		a.warnWhyBlocked(e.Stuck, e.Reasons)
	}
}

// addRemainingJobs adds what is left of the jobs.
func (a *app) addRemainingJobs(ctx context.Context, c *client.Client, id job.ID, from *submissionReader, attempt client.Attempt) error {
	for !from.eof {
		before := from.jobsRead
		jobs, err := from.readJobsForOneRequest()
		if err == nil {
			_, err = c.AddToBatch(ctx, id, jobs, client.AddOptions{Atomic: true, From: attempt})
		}
		if err != nil {
			return partialBatchError(id, before, err)
		}
	}
	return nil
}

// partialBatchError is the error of a batch that has got only some of its jobs.
func partialBatchError(id job.ID, n int, err error) error {
	return exit.Failuref(fmt.Sprintf("it is open, and `orrery batch cancel %d` ends it; or add the rest, and `orrery batch close %d`", id, id),
		"batch %d has only the first %s: %s", id, textutil.Plural(n, "job"), err)
}

func newBatchAddCmd(a *app) *cobra.Command {
	var f batchInputFlags
	cmd := &cobra.Command{
		Use:   "add ID [FILE]",
		Short: "Add jobs to an open batch, or to that of the running job which adds them",
		Long: `Add the jobs in a file, or those that come on stdin with "-", as "batch create" reads them.
A program that "exec" runs as a job of a batch may add to it after it was closed.`,
		Example: `  orrery batch add 42 more.ndjson
  echo '{"type":"echo"}' | orrery batch add 42 -
  orrery batch add $ORRERY_BATCH more.ndjson --from $ORRERY_JOB_ID --fence $ORRERY_FENCE`,
		Args: requireArgCount(2, 2, "the id of a batch, and a file with jobs or - for stdin"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, c, err := a.parseIDAndNewClient("batch", args[0])
			if err != nil {
				return err
			}
			from, err := f.openSubmissionReader(a, args[1:])
			if err != nil {
				return err
			}
			defer from.close()
			for !from.eof {
				before := from.jobsRead
				jobs, err := from.readJobsForOneRequest()
				if err == nil {
					_, err = c.AddToBatch(cmd.Context(), id, jobs, client.AddOptions{Atomic: true, From: f.submitterAttempt})
				}
				switch {
				case err != nil && before > 0:
					return exit.Failuref("the others were not added", "only the first %s were added: %s", textutil.Plural(before, "job"), err)
				case err != nil:
					return err
				}
			}
			b, err := c.Batch(cmd.Context(), id)
			if err != nil {
				return err
			}
			return a.out.PrintResult(b, "%s added; batch %d %s, with %s\n", textutil.Plural(from.jobsRead, "job"), id, batchStatePhrase(b.State), textutil.Plural(b.Progress.Total, "job"))
		},
	}
	f.register(cmd)
	return cmd
}

func newBatchCloseCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "close ID...",
		Short: "Have open batches end with the last of their jobs",
		Args:  requireArgCount(1, -1, "the ids of batches"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.applyToEachBatch(cmd.Context(), args, (*client.Client).CloseBatch)
		},
	}
}

func newBatchCancelCmd(a *app) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:     "cancel ID...",
		Short:   "Cancel what has not ended of batches",
		Example: `  orrery batch cancel 42 --reason "wrong file"`,
		Args:    requireArgCount(1, -1, "the ids of batches"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.applyToEachBatch(cmd.Context(), args, func(c *client.Client, ctx context.Context, id job.ID) (*api.Batch, error) {
				return c.CancelBatch(ctx, id, reason)
			})
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "why; it is kept with the batch and its jobs")
	return cmd
}

func newBatchRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "rm ID...",
		Aliases: []string{"delete"},
		Short:   "Forget batches that have ended; their jobs stay",
		Args:    requireArgCount(1, -1, "the ids of batches"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.deleteEachByID(cmd.Context(), "batch", args, (*client.Client).DeleteBatch)
		},
	}
}

// applyToEachBatch does something to each batch in turn.
func (a *app) applyToEachBatch(ctx context.Context, args []string, do func(*client.Client, context.Context, job.ID) (*api.Batch, error)) error {
	ids, err := parseIDs("batch", args)
	if err != nil {
		return err
	}
	return forEachWithClient(ctx, a, ids, func(ctx context.Context, c *client.Client, id job.ID) error {
		b, err := do(c, ctx, id)
		if err != nil {
			return err
		}
		if a.out.JSONMode {
			return a.out.PrintJSONLine(b)
		}
		a.out.Printf("batch %d %s: %s\n", id, batchStatePhrase(b.State), batchProgressText(b))
		return nil
	})
}
