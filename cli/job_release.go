package cli

import (
	"context"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobReleaseCmd(a *app) *cobra.Command {
	var types []string
	release := a.applyToEachJob(func(ctx context.Context, id job.ID) (*job.Job, error) {
		return a.client.Jobs.Release(ctx, id)
	})

	cmd := &cobra.Command{
		Use:   "release [ID...]",
		Short: "Release jobs from a hold or a lost agent",
		Long: `Release held jobs. A job is held while its last attempt may still be running, for example
after a proxy abandoned a push request. Its retry, and jobs that need its concurrency limits,
wait for the attempt's deadline. Release the job when you know that the work has stopped.

A job whose agent is lost waits for its lease to expire. If you know that the machine is down,
release the job by its ID to end the attempt as lost. If the agent is only cut off from the
cluster, the retry can overlap it. --type never ends a lease.`,
		Example: `  orrery job release 42 43
  orrery job release --type report.build,email.send`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 0) == (len(types) == 0) {
				return exit.Usagef("specify either job IDs or --type")
			}
			if len(args) > 0 {
				return release(cmd, args)
			}

			ids, err := a.heldJobIDs(cmd.Context(), types)
			if err != nil {
				return err
			}
			if len(ids) == 0 {
				return a.out.PrintResult([]job.Job{}, "no unfinished jobs of these types are held; to end the lease of a lost agent, run `orrery job release ID`\n")
			}
			return release(cmd, ids)
		},
	}

	cmd.Flags().StringSliceVar(&types, "type", nil, "release all unfinished held jobs of these `types`")
	return cmd
}

func (a *app) heldJobIDs(ctx context.Context, types []string) (ids []string, err error) {
	for _, typ := range types {
		if strings.Contains(typ, "*") {
			return nil, exit.Usagef("--type does not accept the pattern %q; list the job types, separated by commas", typ)
		}
	}

	filter := client.Filter{Types: types, States: []job.State{job.Scheduled, job.Running}}
	for j, err := range a.client.Jobs.List(ctx, client.ListOptions{Filter: filter}) {
		if err != nil {
			return nil, err
		}
		if isHeld(j) {
			ids = append(ids, j.ID.String())
		}
	}
	return ids, nil
}

// isHeld reports whether an unfinished job waits for the work of its last attempt to end.
func isHeld(j *job.Job) bool { return !j.State.Terminal() && j.HeldUntil.Time().After(time.Now()) }

func holdText(j *job.Job) string {
	return "held" + untilSuffix(j.HeldUntil) + ", because its last attempt may still be running"
}
