package cli

import (
	"context"
	"io"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newJobWatchCmd(a *app) *cobra.Command {
	var opts client.WatchOptions
	var raw bool
	cmd := &cobra.Command{
		Use:   "watch ID",
		Short: "Watch all that comes of a job until it ends",
		Long: `Watch all that comes of a job until it ends: its state, its log, its progress and its
output, which is what the handler sends while it works. The output goes to stdout, the rest to
stderr. The handler waits when it is read slowly, unless --skip is given. The exit code is 0
when the job completed, and 3 when it ended in any other way.`,
		Example: `  orrery job watch 42
  orrery job watch 42 --raw > dump.sql
  orrery job watch 42 --json | jq -c .progress`,
		Args: requireArgCount(1, 1, "the id of a job"),
		RunE: a.withID("job", func(ctx context.Context, c *client.Client, id job.ID) error {
			if raw {
				out, err := c.Output(ctx, id, opts)
				if err != nil {
					return err
				}
				defer out.Close()
				if _, err := io.Copy(a.out.Stdout, out); err != nil {
					return exit.Failuref("", "the output broke off: %s", err)
				}
				return nil
			}
			var last api.JobPart
			for p, err := range c.Watch(ctx, id, opts) {
				if err != nil {
					return err
				}
				if err := a.showJobWatchEvent(&p); err != nil {
					return err
				}
				last = p
			}
			if last.End == nil {
				return context.Cause(ctx)
			}
			j, err := c.Get(ctx, id)
			if err != nil {
				return err
			}
			return a.reportJobOutcome(j, false)
		}),
	}
	flags := cmd.Flags()
	flags.IntVar(&opts.Attempt, "attempt", 0, "begin with this attempt instead of the newest")
	flags.StringVar(&opts.After, "after", "", "go on after the part with this `id`, as --json shows it")
	flags.BoolVar(&opts.DropIfSlow, "skip", false, "have the handler not wait, and miss what is read too slowly")
	flags.BoolVar(&raw, "raw", false, "only the output of one attempt, unchanged")
	return cmd
}

// showJobWatchEvent shows one thing that comes of a job.
func (a *app) showJobWatchEvent(p *api.JobPart) error {
	switch {
	case a.out.JSONMode:
		return a.out.PrintJSONLine(p)
	case p.Line != nil:
		a.out.StderrPrintf("%s %-6s %s\n", p.Line.Time.Time().Local().Format("15:04:05.000"), p.Line.Level, output.Sanitize(p.Line.Text))
	case p.Progress != nil:
		a.out.StderrPrintf("%s\n", jobProgressText(*p.Progress))
	case p.Missing > 0:
		a.out.StderrPrintf("… %d bytes of output are missing here\n", p.Missing)
	case p.End != nil:
		a.out.StderrPrintf("%s\n", p.End.State)
	case p.State != 0:
		a.out.StderrPrintf("%s\n", p.State)
	case len(p.Data) > 0:
		a.out.Printf("%s\n", p.Data)
	default:
		a.out.Printf("%s", p.DataBytes)
	}
	return a.out.Err()
}
