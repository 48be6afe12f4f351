package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/model"
)

const retentionHelp = `Set how long finished jobs are kept. KEEP is one of:

  DURATION          one duration for all finished jobs, such as 7d
  STATE=DURATION    a duration for completed, failed, timed_out, cancelled or expired
                    jobs; may be repeated
  none              remove the retention policy

The new policy replaces the previous one, and also applies to jobs that have already
finished.

The most specific policy wins, in this order: job, job type, queue, namespace, cluster (see
"orrery settings").`

func newQueueRetentionCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "retention NAME KEEP...",
		Short: "Set how long a queue's finished jobs are kept",
		Long:  retentionHelp,
		Example: `  orrery queue retention mail completed=1h failed=90d
  orrery queue retention mail 7d
  orrery queue retention mail none`,
		Args: requireArgCount(2, -1, "a queue name and a retention policy"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			retention, err := parseRetention(args[1:])
			if err != nil {
				return err
			}
			q, err := a.client.Queues.SetRetention(ctx, args[0], retention)
			if err != nil {
				return err
			}
			return a.out.PrintResult(q, "queue %s: %s\n", q.Name, retentionChangedText(q.Retention))
		}),
	}
}

func newNamespaceRetentionCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "retention NAME KEEP...",
		Short:   "Set how long a namespace's finished jobs are kept",
		Long:    retentionHelp,
		Example: `  orrery namespace retention team-a completed=1h failed=90d`,
		Args:    requireArgCount(2, -1, "a namespace name and a retention policy"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			retention, err := parseRetention(args[1:])
			if err != nil {
				return err
			}
			n, err := a.client.Namespaces.SetRetention(ctx, args[0], retention)
			if err != nil {
				return err
			}
			return a.out.PrintResult(n, "namespace %s: %s\n", n.Name, retentionChangedText(n.Retention))
		}),
	}
}

// parseRetention parses a single duration such as "7d", a list of pairs such as "completed=1h", or
// "none".
func parseRetention(args []string) (none api.RetentionPolicy, err error) {
	if len(args) == 1 && args[0] == "none" {
		return none, nil
	}
	var retention job.Retention
	for _, arg := range args {
		name, text, one := strings.Cut(arg, "=")
		if !one {
			text = name
		}
		d, err := job.ParseDuration(text)
		switch {
		case err != nil:
			return none, exit.Usagef("%s", err)
		case d == 0:
			return none, exit.Usagef("retention %.40q must be greater than zero; use \"none\" to remove this policy so that a less specific policy applies", text)
		case !one && len(args) > 1:
			return none, exit.Usagef("%.40q applies to all finished jobs and cannot be combined with other values; use STATE=DURATION to set a duration for each state", arg)
		case !one:
			retention = job.Retention{Completed: d, Failed: d, TimedOut: d, Cancelled: d, Expired: d}
			continue
		}
		s, err := job.ParseState(name)
		if err != nil {
			return none, exit.Usagef("%s", err)
		}
		at := retention.FieldForState(s)
		if at == nil {
			return none, exit.Usagef("%s is not a terminal state; use completed, failed, timed_out, cancelled or expired", s)
		}
		*at = d
	}
	return api.RetentionPolicy{
		Completed: retention.Completed.Duration(),
		Failed:    retention.Failed.Duration(),
		TimedOut:  retention.TimedOut.Duration(),
		Cancelled: retention.Cancelled.Duration(),
		Expired:   retention.Expired.Duration(),
	}, nil
}

// retentionText formats the retention periods that are set in r, such as "completed=1h failed=90d".
func retentionText(r *job.Retention) string {
	var parts []string
	for _, s := range job.States {
		if d := r.ForState(s); d != 0 {
			parts = append(parts, s.String()+"="+(&model.SettingDefinition{Unit: job.UnitDuration}).Format(int64(d)))
		}
	}
	return strings.Join(parts, " ")
}

func retentionChangedText(r *job.Retention) string {
	if text := retentionText(r); text != "" {
		return "retention set to " + text
	}
	return "retention policy removed; the inherited policy applies"
}
