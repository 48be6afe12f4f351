package cli

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newAuditCmd(a *app) *cobra.Command {
	var opts client.AuditOptions
	var limit int
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Show the audit log",
		Long: `Show who changed something, ran a command or was denied access, newest first.

If --namespace, ORRERY_NAMESPACE or your context sets a namespace, the command shows only that
namespace's entries. To see all entries, pass --namespace '*'. You need the admin role in the
namespaces that you read.

A terminal may be too narrow for the details. To see every change, pass --json.`,
		Example: `  orrery audit --identity ann --since 24h
  orrery audit --result denied --namespace billing
  orrery audit --json > audit.jsonl`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			opts.Namespace = a.activeNamespace()
			opts.Limit = output.LimitPlusOne(limit)
			return output.ListFormat[*job.AuditEntry]{
				Header:       []string{"TIME", "IDENTITY", "ADDRESS", "NAMESPACE", "ACTION", "TARGET", "RESULT", "DETAIL"},
				EmptyMessage: "no audit entries",
				MaxItems:     limit,
				RowCells: func(entry *job.AuditEntry) []any {
					who := entry.Identity
					if len(entry.RequestedBy) > 0 {
						who += " for " + strings.Join(entry.RequestedBy, ", ")
					}
					return []any{
						entry.Time.String(), who, entry.Address, entry.Namespace,
						entry.Action, entry.Target, entry.Result, auditDetail(entry),
					}
				},
			}.Print(a.out, a.client.Audit.List(cmd.Context(), opts))
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&opts.Identity, "identity", "", "filter by the identity's `name`")
	flags.StringVar(&opts.Action, "action", "", "filter by `action`, such as deleteQueue")
	flags.StringVar(&opts.Result, "result", "", "filter by `result`: ok, failed, denied, started or unknown")
	flags.StringVar(&opts.Category, "category", "", "filter by `category`: admin, change, execution or denial")
	flags.StringVar(&opts.TargetPrefix, "target", "", "filter by the start of the target's `path`, such as /v1/queues/")
	flags.Var(flagtypes.PastTime(&opts.Since), "since",
		"include only entries at or after this `time`: a timestamp, a local date or an age such as 1h")
	flags.Var(flagtypes.PastTime(&opts.Until), "until", "include only entries before this `time`")
	a.registerLimitFlag(cmd, &limit, 50, "entries")
	return cmd
}

// auditDetail combines an entry's detail and subject without repeating either.
func auditDetail(entry *job.AuditEntry) string {
	switch {
	case entry.Subject == "":
		return entry.Detail
	case strings.HasPrefix(entry.Subject, entry.Detail):
		return entry.Subject
	}
	return entry.Detail + "; " + entry.Subject
}
