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
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// batchCreateFlags holds the flags of `batch create`.
type batchCreateFlags struct {
	api.BatchDefinition
	onSuccessJobArg, onFailureJobArg, onCompleteJobArg string
	input                                              batchInputFlags
	waitForEnd, printOnlyID                            bool
}

func newBatchCreateCmd(a *app) *cobra.Command {
	var f batchCreateFlags
	cmd := &cobra.Command{
		Use:   "create [FILE]",
		Short: "Create a batch of jobs",
		Long: `Create a batch from the jobs in FILE, or from stdin if FILE is -. Each line is one job: a
JSON object with the fields of POST /v1/jobs. With --type, each line is only the payload.
The batch cannot finish until all of the jobs have been added.

The value of --on-success, --on-failure and --on-complete is a job type, or a whole job
as a JSON object. Each callback job is submitted only once.`,
		Example: `  orrery batch create jobs.ndjson --on-success report --wait
  seq 1000 | orrery batch create - --type echo --on-failure '{"type":"page","queue":"urgent"}'
  orrery batch create --open --description "May import"`,
		Args: requireArgCount(0, 1, "a file of jobs, or - for stdin"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && !f.Open {
				return exit.Usagef("no jobs specified; provide a file, or - to read stdin").
					WithHint("to create an empty batch and add jobs later with " + a.command("batch add") + ", use --open")
			}

			var err error
			f.OnSuccess, err = parseBatchCallback("on-success", f.onSuccessJobArg)
			if err != nil {
				return err
			}
			f.OnFailure, err = parseBatchCallback("on-failure", f.onFailureJobArg)
			if err != nil {
				return err
			}
			f.OnComplete, err = parseBatchCallback("on-complete", f.onCompleteJobArg)
			if err != nil {
				return err
			}
			return a.createBatch(cmd.Context(), &f, args)
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&f.Description, "description", "", "description of the batch")
	flags.StringSliceVar(&f.Tags, "tag", nil, "comma-separated `tags` for the batch")
	flags.Var(flagtypes.KeyValues(&f.Metadata), "meta", "metadata as `key=value`; may be repeated")
	flags.Var(flagtypes.ID(&f.Parent), "parent", "`id` of a parent batch, which cannot finish until this batch has finished")
	flags.BoolVar(&f.Open, "open", false, "leave the batch open so that you can add more jobs")
	flags.StringVar(&f.onSuccessJobArg, "on-success", "", "`job` to submit if all jobs complete")
	flags.StringVar(&f.onFailureJobArg, "on-failure", "", "`job` to submit if the batch finishes and some jobs did not complete")
	flags.StringVar(&f.onCompleteJobArg, "on-complete", "", "`job` to submit when the batch finishes, regardless of the outcome")
	f.input.register(cmd)
	flags.BoolVar(&f.waitForEnd, "wait", false, "wait for the batch to finish, and exit with code 3 unless it succeeds")
	flags.BoolVarP(&f.printOnlyID, "quiet", "q", false, "print only the batch ID")
	return cmd
}

// parseBatchCallback parses a callback that is either a job type or a JSON submission. It returns
// nil if text is empty.
func parseBatchCallback(flag, text string) (*api.ScheduleTemplate, error) {
	text = strings.TrimSpace(text)
	if text == "" {
		return nil, nil
	}
	if text[0] != '{' {
		return &api.ScheduleTemplate{Type: text}, nil
	}

	submission, err := parseSubmission([]byte(text))
	if err != nil {
		return nil, exit.Usagef("--%s: %s", flag, err)
	}
	return (*api.ScheduleTemplate)(&submission), nil
}

// createBatch creates a batch with as many jobs as fit in one request, and adds the rest in further requests.
// It then prints the batch, or waits for it if --wait is set.
func (a *app) createBatch(ctx context.Context, f *batchCreateFlags, args []string) error {
	input, err := f.input.openSubmissionReader(a, args)
	if err != nil {
		return err
	}
	defer input.close()

	// If the jobs do not fit in one request, keep the batch open until all of them have been added.
	definition := f.BatchDefinition
	definition.Jobs, err = input.readJobsForOneRequest()
	if err != nil {
		return err
	}
	definition.Open = definition.Open || !input.eof

	created, err := a.client.Batches.Create(ctx, definition, f.input.submitterAttempt)
	if err != nil {
		return err
	}
	accepted, _, err := addRemainingJobs(ctx, a.client, created.ID, input, f.input.submitterAttempt)
	if err != nil {
		return a.partialBatchError(created.ID, accepted, err)
	}

	// If there were further requests, the response to Create is out of date. Close the batch if it was open
	// only to receive them. If the user asked for an open batch, just fetch its new counts.
	batch := &created.Batch
	if wasKeptOpen := definition.Open != f.Open; wasKeptOpen {
		batch, err = a.client.Batches.Close(ctx, created.ID)
	} else if input.jobsRead > len(definition.Jobs) {
		batch, err = a.client.Batches.Get(ctx, created.ID)
	}
	if err != nil {
		return a.partialBatchError(created.ID, input.jobsRead, err)
	}

	// With --json and --wait, waitBatch prints the batch once it has finished.
	switch {
	case a.out.JSONMode && !f.waitForEnd:
		return a.out.PrintJSON(batch)
	case f.printOnlyID:
		a.out.Printf("%d\n", created.ID)
	case !a.out.JSONMode:
		a.out.Printf("batch %d %s (%s)\n",
			created.ID, batchStatePhrase(batch.State), textutil.FormatCount(batch.Progress.Total, "job"))
	}

	isVerbose := !a.out.JSONMode && !f.printOnlyID
	if f.waitForEnd || isVerbose {
		a.warnStuckBatch(ctx, batch)
	}
	if f.waitForEnd {
		return a.waitBatch(ctx, created.ID)
	}
	return nil
}

// warnStuckBatch prints a warning if a new batch cannot make progress without intervention.
func (a *app) warnStuckBatch(ctx context.Context, b *api.Batch) {
	if b.State != job.BatchRunning {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if explanation, err := a.client.Batches.Explain(ctx, b.ID); err == nil {
		a.warnWhyBlocked(explanation.Stuck, a.reasonLines(explanation.Reasons), explanation.Warnings)
	}
}

// addRemainingJobs adds the unread jobs to a batch. Even after an error, it returns two counts:
//   - accepted is the number of jobs, counted from the start of the input, that the cluster has accepted.
//   - created is the number of new jobs that this call created, which excludes jobs that already existed.
func addRemainingJobs(
	ctx context.Context, c *client.Client, id job.ID, input *submissionReader, attempt client.Attempt,
) (accepted, created int, _ error) {
	accepted = input.jobsRead
	for !input.eof {
		jobs, err := input.readJobsForOneRequest()
		if err != nil {
			return accepted, created, err
		}
		result, err := c.Batches.Add(ctx, id, jobs, client.AddOptions{Atomic: true, From: attempt})
		if err != nil {
			return accepted, created, err
		}

		accepted = input.jobsRead
		for _, item := range result.Items {
			if !item.Existing {
				created++
			}
		}
	}
	return accepted, created, nil
}

// partialBatchError returns the error for a batch that received only the first n jobs.
func (a *app) partialBatchError(id job.ID, n int, err error) error {
	hint := fmt.Sprintf("the batch is still open; cancel it with %s, or add the remaining jobs and run %s",
		a.command("batch cancel %d", id), a.command("batch close %d", id))
	return exit.Failuref(hint, "batch %d contains only the first %s: %s", id, textutil.FormatCount(n, "job"), err)
}

func newBatchAddCmd(a *app) *cobra.Command {
	var f batchInputFlags
	cmd := &cobra.Command{
		Use:   "add ID FILE",
		Short: "Add jobs to a batch",
		Long: `Add the jobs in FILE to an open batch. Use - to read stdin. The format is the same as for
"orrery batch create".

A running job can add jobs to its own batch even after the batch was closed. To do that
from an exec job, pass --from-job and --fence as in the last example.`,
		Example: `  orrery batch add 42 more.ndjson
  echo '{"type":"echo"}' | orrery batch add 42 -
  orrery batch add $ORRERY_BATCH more.ndjson --from-job $ORRERY_JOB_ID --fence $ORRERY_FENCE`,
		Args: requireArgCount(2, 2, "a batch ID and a file of jobs (or - for stdin)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := parseID("batch", args[0])
			if err != nil {
				return err
			}
			input, err := f.openSubmissionReader(a, args[1:])
			if err != nil {
				return err
			}
			defer input.close()

			accepted, created, err := addRemainingJobs(cmd.Context(), a.client, id, input, f.submitterAttempt)
			switch {
			case err != nil && accepted > 0:
				return exit.Failuref("the remaining jobs were not added",
					"added only the first %s: %s", textutil.FormatCount(accepted, "job"), err)
			case err != nil:
				return err
			}

			batch, err := a.client.Batches.Get(cmd.Context(), id)
			if err != nil {
				return err
			}
			return a.out.PrintResult(batch, "%s added; batch %d %s (%s)\n",
				textutil.FormatCount(created, "job"), id, batchStatePhrase(batch.State), textutil.FormatCount(batch.Progress.Total, "job"))
		},
	}

	f.register(cmd)
	return cmd
}

func newBatchCloseCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "close ID...",
		Short:   "Close open batches so that they finish when all their jobs have finished",
		Example: `  orrery batch close 42`,
		Args:    oneOrMore("batch IDs"),
		RunE:    a.applyToEachBatch((*client.BatchesService).Close),
	}
}

func newBatchCancelCmd(a *app) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:     "cancel ID...",
		Short:   "Cancel batches and their unfinished jobs",
		Example: `  orrery batch cancel 42 --reason "wrong file"`,
		Args:    oneOrMore("batch IDs"),
		RunE: a.applyToEachBatch(func(batches *client.BatchesService, ctx context.Context, id job.ID) (*api.Batch, error) {
			return batches.Cancel(ctx, id, reason)
		}),
	}

	cmd.Flags().StringVar(&reason, "reason", "", "reason to record on the batch and its jobs")
	return cmd
}

func newBatchRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "rm ID...",
		Short: "Delete finished batches but keep their jobs",
		Args:  oneOrMore("batch IDs"),
		RunE:  deleteEachByID(a, "batch", (*client.BatchesService).Delete),
	}
}

// applyToEachBatch returns a RunE that runs an action on each batch whose ID is in args, and prints each result.
// It stops at the first error.
func (a *app) applyToEachBatch(do func(*client.BatchesService, context.Context, job.ID) (*api.Batch, error)) runFunc {
	return a.withEachID("batch", func(ctx context.Context, id job.ID) error {
		batch, err := do(a.client.Batches, ctx, id)
		if err != nil {
			return err
		}
		if a.out.JSONMode {
			return a.out.PrintJSONLine(batch)
		}
		a.out.Printf("batch %d %s: %s\n", id, batchStatePhrase(batch.State), batchProgressText(batch)+nestedBatchesSuffix(batch))
		return nil
	})
}
