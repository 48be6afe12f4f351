package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/jobimport"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/jsonsyntax"
)

func newJobImportCmd(a *app) *cobra.Command {
	var ignored []string
	cmd := &cobra.Command{
		Use:   "import",
		Short: "Submit deleted jobs again, from an open backup",
		Long: `Read the output of "orrery job ls --json" or "orrery job show --json" from stdin, and submit
the jobs again, oldest first. Use it with "orrery backup open" to get deleted jobs back.

A copy keeps the job's payload, options, idempotency key, run time and dependencies. It gets a new
ID, and has the old one in its metadata as imported_from.

A job is rejected if its copy would behave differently, and the exit status is then 1. You can
accept some differences with --ignore, but not the loss of durable steps, signals or a checkpoint.
Only the identity that submitted a job can import it.

The command skips jobs that are still in the cluster or were already imported, so you can repeat
it for as long as the imported jobs are retained. It also skips completed, cancelled and
expired jobs.`,
		Example: `  orrery --context backup job ls --queue mail --limit 0 --json | orrery job import
  orrery --context backup job show 42 --json | orrery job import`,
		Args: noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error { return a.importJobs(ctx, ignored) }),
	}

	cmd.Flags().StringSliceVar(&ignored, "ignore", nil,
		"accept these comma-separated `differences`: "+strings.Join(jobimport.Differences, ", "))
	flagtypes.CompleteChoices(cmd, "ignore", jobimport.Differences...)
	return cmd
}

func (a *app) importJobs(ctx context.Context, ignored []string) error {
	for _, name := range ignored {
		if !slices.Contains(jobimport.Differences, name) {
			return exit.Usagef("%q cannot be ignored; choose from %s", name, strings.Join(jobimport.Differences, ", "))
		}
	}

	jobs, err := readListedJobs(a.stdin, a.activeNamespace())
	if err != nil {
		return err
	}
	caller, err := a.client.Auth.WhoAmI(ctx)
	if err != nil {
		return err
	}

	importer := jobimport.New(a.client, caller.Identity, ignored)
	err = importer.Import(ctx, jobs)
	for _, j := range jobs {
		if reason := importer.Result.Rejected[j.ID]; reason != "" {
			a.out.StderrPrintf("job %d: %s\n", j.ID, output.Sanitize(reason))
		}
	}
	if err != nil {
		return wrapf(err, "import job %d", importer.FailedID)
	}

	result := importer.Result
	err = a.out.PrintResult(result, "%s imported, %d already in the cluster, %d skipped as completed, cancelled or expired\n",
		textutil.FormatCount(result.Imported, "job"), result.Existing, result.Skipped)
	if len(result.Rejected) > 0 {
		return exit.Failuref("", "%s could not be imported", textutil.FormatCount(len(result.Rejected), "job"))
	}
	return err
}

// readListedJobs decodes the jobs of one namespace, and returns them oldest first.
func readListedJobs(r io.Reader, namespace string) (jobs []*job.Job, err error) {
	hint := "pipe the output of " + formatCommand(namespace, "job ls --json") + " into this command"
	namespace = cmp.Or(namespace, job.DefaultNamespace)

	var text bytes.Buffer // locates a syntax error
	decoder := json.NewDecoder(io.TeeReader(textfile.NewReader(r), &text))
	for {
		j := new(job.Job)
		start := decoder.InputOffset()
		err := decoder.Decode(j)
		if errors.Is(err, io.EOF) {
			break
		}

		if _, ok := errors.AsType[*json.SyntaxError](err); ok || errors.Is(err, io.ErrUnexpectedEOF) {
			if syntax := jsonsyntax.CheckFrom(text.Bytes(), int(start)); syntax != nil {
				err = syntax
			}
		}
		if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && e.Field != "" {
			err = fmt.Errorf("%s cannot be a JSON %s", e.Field, e.Value)
		}

		isJob := j.ID != 0 && j.Spec != nil && j.State != 0 && j.CreatedAt != 0
		if err != nil {
			return nil, exit.Failuref(hint, "item %d of the input is not a job: %s", len(jobs)+1, err)
		}
		if !isJob {
			return nil, exit.Failuref(hint, "item %d of the input is not a job", len(jobs)+1)
		}
		if source := cmp.Or(j.Namespace, job.DefaultNamespace); source != namespace {
			return nil, exit.Failuref("pass the same --namespace to both commands",
				"job %d is from namespace %q, not %q", j.ID, source, namespace)
		}
		jobs = append(jobs, j)
	}

	if len(jobs) == 0 {
		return nil, exit.Failuref(hint, "the input has no jobs")
	}
	slices.SortFunc(jobs, func(a, b *job.Job) int { return cmp.Compare(a.ID, b.ID) })
	return jobs, nil
}
