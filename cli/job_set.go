package cli

import (
	"context"
	"encoding/json"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// jobChangeFlags say what becomes different about a job.
type jobChangeFlags struct {
	client.Change
	payload string
}

func (f *jobChangeFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var(flagtypes.OptionalInt(&f.Priority), "priority", "0 to 9, higher first")
	flags.StringVar(&f.Queue, "queue", "", "`queue` to wait in")
	flags.Var(flagtypes.FutureTime(&f.RunAt), "run-at", "run it only at this `time`, or so long from now; 0s is now")
	registerPayloadFlag(cmd, &f.payload)
}

func registerPayloadFlag(cmd *cobra.Command, to *string) {
	cmd.Flags().StringVar(to, "payload", "", "another payload as `JSON`, @FILE, or - for stdin")
}

// readPayload reads what --payload says, nil when it was not given.
func (a *app) readPayload(cmd *cobra.Command, text string) (any, error) {
	if !cmd.Flags().Changed("payload") {
		return nil, nil
	}
	b, err := a.readInput(text, job.MaxPayload)
	if err != nil {
		return nil, err
	}
	if err := checkJSON(b); err != nil {
		return nil, exit.Usagef("the payload is not JSON: %s", err)
	}
	return json.RawMessage(b), nil
}

func newJobSetCmd(a *app) *cobra.Command {
	var f jobChangeFlags
	var many bulkFlags
	var rev uint64
	cmd := &cobra.Command{
		Use:   "set [ID...]",
		Short: "Change jobs that wait: priority, queue, time, payload",
		Long:  "Change jobs that wait. Those that an agent has are refused." + bulkFilterHelp,
		Example: `  orrery job set 42 --priority 9 --run-at 0s
  orrery job set 42 --payload @better.json --if-revision 3
  orrery job set --filter "type=report&state=pending" --queue slow --dry-run`,
		RunE: func(cmd *cobra.Command, args []string) error {
			byFilter, err := many.usesFilter(cmd, args)
			if err != nil {
				return err
			}
			if f.Payload, err = a.readPayload(cmd, f.payload); err != nil {
				return err
			}
			if f.IsZero() {
				return exit.Usagef("say what changes: --priority, --queue, --run-at or --payload")
			}
			if byFilter {
				return a.runBulkOperation(cmd.Context(), &many, client.Bulk{Action: job.BulkSet, Set: f.Change}, "changed")
			}
			var opts []client.ActionOption
			if rev != 0 {
				opts = append(opts, client.AtRevision(rev))
			}
			return a.changeJobs(cmd.Context(), args, func(ctx context.Context, c *client.Client, id job.ID) (*job.Job, error) {
				return c.Set(ctx, id, f.Change, opts...)
			})
		},
	}
	f.register(cmd)
	many.register(a, cmd)
	cmd.Flags().Uint64Var(&rev, "if-revision", 0, "only while the job has this `revision`, as `orrery job show --json` has it")
	return cmd
}

func newJobDeleteCmd(a *app) *cobra.Command {
	var many bulkFlags
	cmd := &cobra.Command{
		Use:     "delete [ID...]",
		Aliases: []string{"rm"},
		Short:   "Remove jobs that have ended, with their logs",
		Long:    "Remove jobs that have ended, before their retention is over." + bulkFilterHelp,
		Example: `  orrery job delete 42 43
  orrery job delete --filter "state=cancelled&created_before=30d"`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if byFilter, err := many.usesFilter(cmd, args); byFilter {
				return a.runBulkOperation(cmd.Context(), &many, client.Bulk{Action: job.BulkDelete}, "removed for good")
			} else if err != nil {
				return err
			}
			ids, err := parseJobIDs(args)
			if err != nil {
				return err
			}
			return forEach(cmd.Context(), a, ids, func(ctx context.Context, c *client.Client, id job.ID) error {
				if err := c.Delete(ctx, id); err != nil {
					return err
				}
				a.out.Statusf("job %d is gone\n", id)
				return nil
			})
		},
	}
	many.register(a, cmd)
	return cmd
}
