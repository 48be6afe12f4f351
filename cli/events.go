package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newEventsCmd(a *app) *cobra.Command {
	var opts client.EventOptions
	var follow bool
	var after string
	var names, jobs []string
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show the feed of everything that happened",
		Long: `Show the feed of everything that happened: what is kept of it, or with --follow
what happens from now on. Each event has an id, the same on every node; --after
goes on behind one, without a gap and without a repetition.`,
		Example: `  orrery events --follow
  orrery events --after 1234.0 --follow --type job.failed,job.timed_out
  orrery events --kind schedule,queue --subject nightly
  orrery events --job 42 --json`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if opts.Types, err = parseEventTypes(names); err != nil {
				return err
			}
			if opts.Jobs, err = parseIDs("job", jobs); err != nil {
				return err
			}
			switch {
			case after == "oldest":
				opts.After = &job.EventID{}
			case after == "latest":
			case cmd.Flags().Changed("after"):
				id, err := job.ParseEventID(after)
				if err != nil {
					return exit.Usagef("%s", err)
				}
				opts.After = &id
			case !follow:
				opts.After = &job.EventID{}
			}
			opts.NoFollow = !follow
			if name := a.activeNamespace(); name != "" && len(opts.Namespaces) == 0 {
				opts.Namespaces = []string{name}
			}
			if follow {
				if err := a.checkNamespacesExist(cmd.Context(), opts.Namespaces); err != nil {
					return err
				}
			}
			shown, err := a.showEvents(cmd, opts)
			if err != nil || shown > 0 || follow {
				return err
			}
			return a.checkNamespacesExist(cmd.Context(), opts.Namespaces)
		},
	}
	flags := cmd.Flags()
	flags.BoolVarP(&follow, "follow", "f", false, "go on with what happens")
	flags.StringVar(&after, "after", "", "only behind the event with this `id`; oldest or latest")
	flags.StringSliceVar(&names, "type", nil, "only of these `types`, such as job.completed")
	flags.StringSliceVar(&opts.Kinds, "kind", nil, "only about resources of these `kinds`, such as schedule")
	flags.StringSliceVar(&opts.Namespaces, "namespace", nil, "only about resources in these `namespaces`")
	flags.StringSliceVar(&opts.Subjects, "subject", nil, "only about the resources with these `names` or ids")
	flags.StringSliceVar(&jobs, "job", nil, "only of the jobs with these `ids`")
	flags.StringSliceVar(&opts.JobTypes, "job-type", nil, "only of jobs of these `types`")
	flags.StringSliceVar(&opts.Queues, "queue", nil, "only of jobs in these `queues`")
	flags.StringSliceVar(&opts.Schedules, "schedule", nil, "only of these `schedules`")
	_ = cmd.RegisterFlagCompletionFunc("kind", cobra.FixedCompletions(job.EventKinds(), cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("type", cobra.FixedCompletions(job.EventTypes(), cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// parseEventTypes reads the types of --type.
func parseEventTypes(names []string) (list []job.EventType, err error) {
	for _, name := range names {
		t, err := job.ParseEventType(name)
		if e, ok := errors.AsType[*job.EnumError](err); ok {
			suggestion := cmp.Or(textutil.ClosestMatch(name, e.Known), textutil.ClosestMatch("job."+name, e.Known))
			return nil, exit.Usagef("--type: %s", e.MessageWithSuggestion(suggestion))
		}
		list = append(list, t)
	}
	return list, nil
}

// checkNamespacesExist is the error of one that there is not: nothing happens in it. What happened in one
// that is gone can still be shown.
func (a *app) checkNamespacesExist(ctx context.Context, names []string) error {
	c, err := a.newClient()
	if err != nil {
		return err
	}
	for _, name := range names {
		_, err := c.Namespace(ctx, name)
		if e, ok := errors.AsType[*client.Error](err); ok && e.Code == "namespace_not_found" {
			return err
		}
	}
	return nil
}

// showEvents shows events, and returns how many.
func (a *app) showEvents(cmd *cobra.Command, opts client.EventOptions) (shown int, err error) {
	c, err := a.newClient()
	if err != nil {
		return 0, err
	}
	ctx := cmd.Context()
	for e, err := range c.Events(ctx, opts) {
		switch {
		case err != nil && ctx.Err() != nil:
			return shown, context.Cause(ctx)
		case err != nil:
			return shown, err
		case a.out.JSONMode:
			if err := a.out.PrintJSONLine(e); err != nil {
				return shown, err
			}
		default:
			// A stream has no last row, so its columns are of fixed width.
			a.out.Printf("%-10s %s %-18s %s\n", e.ID, e.Time.Time().Local().Format("15:04:05.000"), e.Type, output.Sanitize(eventText(e)))
			if err := a.out.Err(); err != nil {
				return shown, err
			}
		}
		shown++
	}
	return shown, nil
}

// eventText is the rest of an event for people.
func eventText(e job.Event) string {
	text := ""
	add := func(format string, v any) {
		if text != "" {
			text += " "
		}
		text += fmt.Sprintf(format, v)
	}
	if e.Subject.Name != "" {
		add("%v", e.Subject.Kind+" "+e.Subject.Name)
	} else if e.Subject.ID != 0 && e.Job == 0 {
		add("%v", e.Subject.Kind+" "+e.Subject.ID.String())
	}
	if e.Job != 0 {
		add("job %v", e.Job)
	}
	if e.JobType != "" {
		add("%v", e.JobType)
	}
	if e.Queue != "" {
		add("in %v", e.Queue)
	}
	if e.Attempt > 0 {
		add("attempt %v", e.Attempt)
	}
	if e.Agent != "" {
		add("on %v", e.Agent)
	}
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	return text
}
