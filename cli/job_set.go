package cli

import (
	"context"
	"reflect"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newJobSetCmd(a *app) *cobra.Command {
	bulk := client.Bulk{Action: job.BulkSet}
	var payload string
	var revision uint64
	cmd := &cobra.Command{
		Use:   "set [ID...]",
		Short: "Change the priority, queue, run time, payload or pin of waiting jobs",
		Long: `Change the priority, queue, run time, payload or pinned version of waiting jobs. A job cannot
be changed while it is dispatched or running. You can also change the pinned version of a
dead letter or a cancelled job; a filter selects those only if it lists their states.` + bulkFilterHelp,
		Example: `  orrery job set 42 --priority 9 --run-at 0s
  orrery job set 42 --payload @fixed.json --if-revision 3
  orrery job set --filter "type=report&state=pending" --queue slow --dry-run
  orrery job set --filter "type=report&pinned_version=1" --pinned-version 2`,
		PreRunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cmd.Flags().Changed("filter") && cmd.Flags().Changed("if-revision") {
				return exit.Usagef("--if-revision cannot be combined with --filter")
			}

			bulk.Set.Payload, err = a.readPayload(cmd, payload)
			if err != nil {
				return err
			}
			if reflect.ValueOf(bulk.Set).IsZero() {
				return exit.Usagef("no changes specified; use --priority, --queue, --run-at, --payload or --pinned-version")
			}
			return nil
		},
		RunE: a.applyToEachJob(func(ctx context.Context, id job.ID) (*job.Job, error) {
			var opts []client.ActionOption
			if revision != 0 {
				opts = append(opts, client.AtRevision(revision))
			}
			return a.client.Jobs.Patch(ctx, id, bulk.Set, opts...)
		}),
	}

	flags := cmd.Flags()
	flags.Var(flagtypes.OptionalInt(&bulk.Set.Priority), "priority", "new priority from 0 to 9; higher priorities run first")
	flags.StringVar(&bulk.Set.Queue, "queue", "", "move the job to this `queue`")
	flags.Var(flagtypes.FutureTime(&bulk.Set.RunAt), "run-at", "earliest `time` to run the job: a timestamp, a local date or a duration from now; 0s means now")
	flags.StringVar(&bulk.Set.PinnedVersion, "pinned-version", "", "handler `version` that must continue the job, or \"none\" for any; renamed steps run again")
	registerPayloadFlag(cmd, &payload)
	flags.Uint64Var(&revision, "if-revision", 0, "change the job only if it still has this `revision`, as shown by \"orrery job show --json\"")
	return a.allowFilter(cmd, &bulk, "changed")
}
