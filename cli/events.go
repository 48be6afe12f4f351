package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newEventsCmd(a *app) *cobra.Command {
	var opts client.EventOptions
	var follow bool
	var after string
	var typeNames, jobIDs []string
	cmd := &cobra.Command{
		Use:     "events",
		Aliases: []string{"event"},
		Short:   "Show or follow the event feed",
		Long: `Show the retained events of the cluster's event feed. With --follow, stream new events as
they happen instead.

An event has the same ID on every node. Pass an ID to --after to resume from that point
without gaps or duplicates.

The command reads one node's copy of the feed, so it works even without a leader. A node that
is behind the leader does not have the newest events yet.`,
		Example: `  orrery events --follow
  orrery events --after 1234.0 --follow --type job.failed,job.timed_out
  orrery events --kind schedule,queue --subject nightly
  orrery events --job 42 --json`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			opts.Types, err = parseEventTypes(typeNames)
			if err != nil {
				return err
			}
			opts.Jobs, err = parseIDs("job", jobIDs)
			if err != nil {
				return err
			}

			// The zero event ID starts at the oldest retained event, and a nil opts.After starts at the next new one.
			// Without --after, the command shows the retained events, or only new ones with --follow.
			switch {
			case after == "oldest":
				opts.After = &job.EventID{}
			case after == "latest": // leave opts.After nil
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

			// A misspelled namespace matches no events, so check it before waiting for them indefinitely.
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
	flags.BoolVarP(&follow, "follow", "f", false, "stream new events as they happen")
	flags.StringVar(&after, "after", "", "start after the event with this `id`; also accepts \"oldest\" and \"latest\"")
	flags.StringSliceVar(&typeNames, "type", nil, "filter by event `types`, such as job.completed")
	flags.StringSliceVar(&opts.Kinds, "kind", nil, "filter by resource `kinds`, such as schedule")
	flags.StringSliceVar(&opts.Namespaces, "namespace", nil, "filter by `namespaces`")
	flags.StringSliceVar(&opts.Subjects, "subject", nil, "filter by resource `names` or IDs")
	flags.StringSliceVar(&jobIDs, "job", nil, "filter by job `ids`")
	flags.StringSliceVar(&opts.JobTypes, "job-type", nil, "filter by job `types`")
	flags.StringSliceVar(&opts.Queues, "queue", nil, "filter by `queues`")
	flags.StringSliceVar(&opts.Schedules, "schedule", nil, "filter by `schedules`")
	flagtypes.CompleteChoices(cmd, "kind", job.EventKinds()...)
	flagtypes.CompleteChoices(cmd, "type", job.EventTypes()...)
	cmd.AddCommand(newEventsEmitCmd(a))
	return cmd
}

func newEventsEmitCmd(a *app) *cobra.Command {
	var subject, data string
	cmd := &cobra.Command{
		Use:   "emit TYPE",
		Short: "Emit a custom event",
		Long: `Add a custom event to the event feed. Workflow triggers and wait steps in the same namespace
can react to it.

TYPE is two or more lowercase words separated by dots, such as order.paid. The prefixes of
built-in types, such as "job.", are reserved.`,
		Example: `  orrery events emit order.paid --subject 17 --data '{"total":42}'`,
		Args:    oneArg("an event type"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			request := api.EventRequest{Type: args[0], Subject: subject}
			if data != "" {
				if err := checkJSONArg("--data", data); err != nil {
					return err
				}
				request.Data = job.JSON(data)
			}

			id, err := a.client.Events.Emit(ctx, request)
			if err != nil {
				return err
			}
			if a.out.JSONMode {
				return a.out.PrintJSONLine(api.EmittedEvent{ID: id})
			}
			a.out.Printf("emitted event %s\n", id)
			return nil
		}),
	}

	cmd.Flags().StringVar(&subject, "subject", "", "`name` or ID of the thing that the event is about")
	cmd.Flags().StringVar(&data, "data", "", "`JSON` data of the event")
	return cmd
}

// parseEventTypes parses the values of --type. If a type is unknown, the error suggests a type with
// a similar name.
func parseEventTypes(names []string) (types []job.EventType, err error) {
	for _, name := range names {
		eventType, err := job.ParseEventType(name)
		if e, ok := errors.AsType[*job.EnumError](err); ok {
			suggestion := cmp.Or(textutil.ClosestMatch(name, e.Known), textutil.ClosestMatch("job."+name, e.Known))
			return nil, exit.Usagef("--type: %s", e.MessageWithSuggestion(suggestion))
		}
		types = append(types, eventType)
	}
	return types, nil
}

// checkNamespacesExist returns an error if one of the namespaces does not exist. It ignores all other errors.
//
// Without --follow, the events command calls this function only if it found no events. Checking
// earlier would prevent users from viewing the events of a deleted namespace.
func (a *app) checkNamespacesExist(ctx context.Context, names []string) error {
	for _, name := range names {
		_, err := a.client.Namespaces.Get(ctx, name)
		if hasCode(err, "namespace_not_found") {
			return err
		}
	}
	return nil
}

// showEvents prints the matching events and returns how many it printed.
func (a *app) showEvents(cmd *cobra.Command, opts client.EventOptions) (shown int, err error) {
	ctx := cmd.Context()
	for event, err := range a.client.Events.List(ctx, opts) {
		if err != nil {
			return shown, cmp.Or(context.Cause(ctx), err)
		}
		if err := a.printEvent(event); err != nil {
			return shown, err
		}
		shown++
	}
	return shown, nil
}

func (a *app) printEvent(event job.Event) error {
	if a.out.JSONMode {
		return a.out.PrintJSONLine(event)
	}

	// Use fixed column widths. Events are printed as they arrive, so the widest value in
	// each column is not known in advance.
	columns := fmt.Sprintf("%-10s %s %-18s ", event.ID, event.Time.Time().Local().Format("15:04:05.000"), event.Type)
	indent := strings.Repeat(" ", len(columns))
	text := strings.TrimRight(output.Sanitize(eventText(event)), "\n")
	a.out.Printf("%s%s\n", columns, strings.ReplaceAll(text, "\n", "\n"+indent))
	return a.out.Err()
}

// eventText formats an event's subject and detail for the last column.
func eventText(event job.Event) string {
	text := ""
	add := func(format string, v any) {
		if text != "" {
			text += " "
		}
		text += fmt.Sprintf(format, v)
	}

	if event.Subject.Kind == job.KindCustom {
		return customEventText(event)
	}

	// Identify the subject by its name, or else by its ID. The workflows that are generated for rollouts are
	// not listed anywhere, so their names would not help. If there is a job, its ID is added below instead.
	if event.Subject.Name != "" && !model.IsGeneratedWorkflow(event.Subject.Name) {
		add("%v", event.Subject.Kind+" "+event.Subject.Name)
	} else if event.Subject.ID != 0 && event.Job == 0 {
		add("%v", event.Subject.Kind+" "+event.Subject.ID.String())
	}
	if event.Job != 0 {
		add("job %v", event.Job)
	}
	if event.JobType != "" {
		add("%v", event.JobType)
	}
	if event.Queue != "" {
		add("in %v", event.Queue)
	}
	if event.Schedule != "" {
		add("from schedule %v", event.Schedule)
	}
	if event.Attempt > 0 {
		add("attempt %v", event.Attempt)
	}
	if event.Agent != "" {
		add("on %v", event.Agent)
	}

	if event.Detail != "" {
		text += ": " + event.Detail
	}
	return text
}

// customEventText formats a custom event's subject, its run and the beginning of its data.
func customEventText(event job.Event) string {
	const maxDataRunes = 100
	parts := []string{event.Subject.Name}
	if event.Run != 0 {
		parts = append(parts, "from run "+event.Run.String())
	}

	data := []rune(string(event.Data))
	if len(data) > maxDataRunes {
		data = append(data[:maxDataRunes], '…')
	}
	return strings.TrimSpace(strings.Join(append(parts, string(data)), " "))
}
