package cli

import (
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/spf13/cobra"
)

const retentionHelp = `Say how long jobs are kept after they ended: one duration for all, or one for each way
to end (completed, failed, timed_out, cancelled, expired). It replaces what was said
before, and counts for jobs that have ended already. "none" says nothing any more.
The most specific one counts: that of the job, of its type, of its queue, of its
namespace, of the cluster (orrery settings).`

func newQueueRetentionCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "retention NAME KEEP...",
		Short: "Say how long jobs of a queue are kept after they ended",
		Long:  retentionHelp,
		Example: `  orrery queue retention mail completed=1h failed=90d
  orrery queue retention mail 7d
  orrery queue retention mail none`,
		Args: requireArgCount(2, -1, "the name of a queue, and how long"),
		RunE: func(cmd *cobra.Command, args []string) error {
			retention, err := parseRetention(args[1:])
			if err != nil {
				return err
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			q, err := c.SetQueueRetention(cmd.Context(), args[0], retention)
			if err != nil {
				return err
			}
			return a.out.PrintResult(q, "queue %s: %s\n", q.Name, retentionSummary(q.Retention))
		},
	}
}

func newNamespaceRetentionCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "retention NAME KEEP...",
		Short:   "Say how long jobs of a namespace are kept after they ended",
		Long:    retentionHelp,
		Example: `  orrery namespace retention team-a completed=1h failed=90d`,
		Args:    requireArgCount(2, -1, "the name of a namespace, and how long"),
		RunE: func(cmd *cobra.Command, args []string) error {
			retention, err := parseRetention(args[1:])
			if err != nil {
				return err
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			n, err := c.SetNamespaceRetention(cmd.Context(), args[0], retention)
			if err != nil {
				return err
			}
			return a.out.PrintResult(n, "namespace %s: %s\n", n.Name, retentionSummary(n.Retention))
		},
	}
}

// parseRetention reads "7d", or "completed=1h" and the like, or "none".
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
			return none, exit.Usagef("%q is no time; \"none\" leaves it to what is less specific", output.CollapseAndTruncate(text, 40))
		case !one && len(args) > 1:
			return none, exit.Usagef("%q is for all jobs that ended; it can't stand beside others", output.CollapseAndTruncate(arg, 40))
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
			return none, exit.Usagef("jobs that are %s have not ended", s)
		}
		*at = d
	}
	return api.RetentionPolicy{
		Completed: retention.Completed.Duration(), Failed: retention.Failed.Duration(), TimedOut: retention.TimedOut.Duration(),
		Cancelled: retention.Cancelled.Duration(), Expired: retention.Expired.Duration(),
	}, nil
}

// retentionText names the ways to end with how long jobs are kept.
func retentionText(r *job.Retention) string {
	var parts []string
	for _, s := range job.States {
		if d := r.ForState(s); d != 0 {
			parts = append(parts, s.String()+"="+(&model.Setting{Unit: job.UnitDuration}).Format(int64(d)))
		}
	}
	return strings.Join(parts, " ")
}

func retentionSummary(r *job.Retention) string {
	if text := retentionText(r); text != "" {
		return "jobs that ended are kept for " + text
	}
	return "how long jobs are kept is left to what is less specific"
}
