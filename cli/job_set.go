package cli

import (
	"context"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// jobPatchFlags say what becomes different about a job.
type jobPatchFlags struct {
	api.JobPatch
	payloadArg string
}

func (f *jobPatchFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var(flagtypes.OptionalInt(&f.Priority), "priority", "0 to 9, higher first")
	flags.StringVar(&f.Queue, "queue", "", "`queue` to wait in")
	flags.Var(flagtypes.FutureTime(&f.RunAt), "run-at", "run it only at this `time`, or so long from now; 0s is now")
	registerPayloadFlag(cmd, &f.payloadArg)
}

func newJobSetCmd(a *app) *cobra.Command {
	var f jobPatchFlags
	var bulk bulkFlags
	var rev uint64
	cmd := &cobra.Command{
		Use:   "set [ID...]",
		Short: "Change jobs that wait: priority, queue, time, payload",
		Long:  "Change jobs that wait. Those that an agent has are refused." + bulkFilterHelp,
		Example: `  orrery job set 42 --priority 9 --run-at 0s
  orrery job set 42 --payload @better.json --if-revision 3
  orrery job set --filter "type=report&state=pending" --queue slow --dry-run`,
		RunE: func(cmd *cobra.Command, args []string) error {
			byFilter, err := bulk.checkFilterOrIDs(cmd, args)
			if err != nil {
				return err
			}
			if f.Payload, err = a.readPayload(cmd, f.payloadArg); err != nil {
				return err
			}
			if reflect.ValueOf(f.JobPatch).IsZero() {
				return exit.Usagef("say what changes: --priority, --queue, --run-at or --payload")
			}
			if byFilter {
				return a.runBulkOperation(cmd.Context(), &bulk, client.Bulk{Action: job.BulkSet, Set: f.JobPatch}, "changed")
			}
			var opts []client.ActionOption
			if rev != 0 {
				opts = append(opts, client.AtRevision(rev))
			}
			return a.applyToEachJob(cmd.Context(), args, func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
				return c.Set(ctx, id, f.JobPatch, opts...)
			})
		},
	}
	f.register(cmd)
	bulk.register(a, cmd)
	cmd.Flags().Uint64Var(&rev, "if-revision", 0, "only while the job has this `revision`, as `orrery job show --json` has it")
	return cmd
}
