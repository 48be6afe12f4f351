package cli

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newNamespaceQuotaCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "quota NAME [QUOTA=LIMIT...]",
		Aliases: []string{"quotas"},
		Short:   "Show or set a namespace's quotas",
		Long: `Show a namespace's quotas and their usage, or change some of the quotas. Only a cluster
administrator can change them. The limit "none" removes a quota.

The quotas are pending_jobs, unfinished_runs, submissions_per_minute, stored_bytes,
resident_bytes, agents and streams.`,
		Example: `  orrery namespace quota team-a
  orrery namespace quota team-a pending_jobs=100000 resident_bytes=8MiB agents=none`,
		Args: requireArgCount(1, -1, "a namespace name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			quotas, err := a.client.Namespaces.Quotas(ctx, args[0])
			if err != nil {
				return err
			}
			if len(args) > 1 {
				quotas, err = changeQuotas(ctx, a.client, args[0], args[1:])
				if err != nil {
					return err
				}
			}

			return output.ListFormat[quotaRow]{
				Header:   []string{"QUOTA", "USED", "LIMIT"},
				RowCells: quotaCells,
			}.Print(a.out, output.SliceSeq(quotaRows(quotas), nil))
		}),
	}
}

// changeQuotas applies QUOTA=LIMIT arguments, and keeps the other quotas.
func changeQuotas(ctx context.Context, c *client.Client, namespace string, changes []string) (*api.NamespaceQuotas, error) {
	byName := new(api.QuotaLimits).ByName()
	limits := map[string]int64{}
	for _, change := range changes {
		name, value, _ := strings.Cut(change, "=")
		limit := byName[name]
		switch {
		case limit == nil:
			return nil, exit.Usagef("unknown quota %q; use one of %s", name, strings.Join(slices.Sorted(maps.Keys(byName)), ", "))
		case value == "none":
			*limit = 0
		case isSizeQuota(name):
			if err := flagtypes.ByteSize(limit, 0).Set(value); err != nil {
				return nil, exit.Usagef("%s: %v", name, err)
			}
		default:
			n, err := strconv.ParseInt(value, 10, 64)
			if err != nil || n < 1 {
				return nil, exit.Usagef("%s is %q; use a positive number, or none to remove the quota", name, value)
			}
			*limit = n
		}
		limits[name] = *limit
	}

	return c.Namespaces.PatchQuotas(ctx, namespace, limits)
}

type quotaRow struct {
	api.QuotaUsage
	Limit int64 `json:"limit,omitempty"`
}

func quotaRows(quotas *api.NamespaceQuotas) (rows []quotaRow) {
	limits := quotas.ByName()
	for _, usage := range quotas.Usage {
		if limit := limits[usage.Name]; limit != nil {
			rows = append(rows, quotaRow{usage, *limit})
		}
	}
	return rows
}

func quotaCells(quota quotaRow) []any {
	format := func(n int64) string { return strconv.FormatInt(n, 10) }
	if isSizeQuota(quota.Name) {
		format = textutil.FormatBytes
	}

	limit := "none"
	if quota.Limit > 0 {
		limit = format(quota.Limit)
	}
	return []any{quota.Name, format(quota.Used), limit}
}

func isSizeQuota(name string) bool {
	return name == job.QuotaStoredBytes || name == job.QuotaResidentBytes
}
