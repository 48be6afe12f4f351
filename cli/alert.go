package cli

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newAlertCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "alert",
		Aliases: []string{"alerts"},
		Short:   "Send a message when something goes wrong",
		Long: `Send a message to a channel when a health condition or an event occurs, and another one
when the problem is resolved. Create the channel first, with "orrery channel set".`,
	}, newAlertSetCmd(a), newAlertLsCmd(a),
		&cobra.Command{
			Use:   "show NAME",
			Short: "Show an alert and its unresolved problems",
			Args:  oneArg("an alert name"),
			RunE:  runEShowByName(a, (*client.AlertsService).Get, a.showAlert),
		},
		newAlertMuteCmd(a), &cobra.Command{
			Use:   "unmute NAME...",
			Short: "Remove the current or upcoming mute of alerts",
			Args:  oneOrMore("alert names"),
			RunE:  runEForEachName(a, "alert %s unmuted\n", (*client.AlertsService).Unmute),
		},
		newAlertDeliveriesCmd(a), &cobra.Command{
			Use:   "rm NAME...",
			Short: "Delete alerts",
			Long:  "Delete alerts. Their undelivered messages are discarded.",
			Args:  oneOrMore("alert names"),
			RunE:  runEForEachName(a, "alert %s deleted\n", (*client.AlertsService).Delete),
		})
}

func newAlertSetCmd(a *app) *cobra.Command {
	var spec job.AlertSpec
	var keepDefinition bool
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create or update an alert",
		Long: `Create or update an alert. By default, it reports every warning and critical condition that
"orrery doctor" shows. With --event or --custom-event, it reports events instead. Values
that you do not specify are unchanged.`,
		Example: `  orrery alert set health --channel ops
  orrery alert set nightly --channel ops --schedule backup --no-success-for 26h
  orrery alert set failures --channel ops --event job.failed,job.timed_out,run.failed`,
		Args: oneArg("an alert name"),
	}

	flags := cmd.Flags()
	cmd.RunE = withArgs(func(ctx context.Context, args []string) error {
		if keepDefinition && !reflect.DeepEqual(spec, job.AlertSpec{RunAs: spec.RunAs}) {
			return exit.Usagef("--keep-definition can be combined only with --run-as")
		}

		var alert *api.Alert
		err := retryOnConflict(func() error {
			old, err := a.client.Alerts.Get(ctx, args[0])
			if !keepDefinition {
				old, err = orZero(old, err)
			}
			if err != nil {
				return err
			}

			stored := alertWithoutDefaults(old)
			if keepDefinition {
				stored.RunAs = ""
			}
			merged, err := keepOmittedFields(cmd, spec, stored)
			if err != nil {
				return err
			}
			if merged.Channel == "" {
				return exit.Usagef("--channel is required; %s lists the channels", a.command("channel ls"))
			}
			alert, err = a.client.Alerts.PutIf(ctx, args[0], merged, ifUnchanged(old.Rev))
			return err
		})
		if err != nil {
			return err
		}
		return a.out.PrintResult(alert, "alert %s set; channel %s receives %s\n",
			alert.Name, alert.Channel, alertSelectionText(&alert.AlertSpec))
	})

	flags.StringVar(&spec.Channel, "channel", "", "`name` of the channel that receives the messages")
	flags.StringSliceVar(&spec.Conditions, "condition", nil, "report only these `kinds` of health condition")
	flagtypes.RegisterEnum(cmd, &spec.MinSeverity, "min-severity", "a severity",
		[]string{api.SeverityInfo, api.SeverityWarning, api.SeverityCritical},
		"lowest `severity` to report: info, warning or critical (default: warning, or info with --condition)")
	flags.StringSliceVar(&spec.Events, "event", nil, "report these built-in event `types`; run.failed and batch.failed are also allowed")
	flags.StringSliceVar(&spec.CustomEvents, "custom-event", nil, "report these custom event `types`")
	flags.StringVar(&spec.Schedule, "schedule", "", "report only on this `schedule`")
	flags.StringVar(&spec.Queue, "queue", "", "report only on this `queue`")
	flags.StringVar(&spec.Type, "type", "", "report only on this job `type`")
	flags.StringVar(&spec.Workflow, "workflow", "", "report only on this `workflow`")
	flags.BoolVar(&spec.AllNamespaces, "all-namespaces", false, "report on all namespaces")
	flags.StringVar(&spec.RunAs, "run-as", "", "`identity` whose permissions limit what the alert reports (default: yours)")
	flags.BoolVar(&keepDefinition, "keep-definition", false, "save the existing alert again, and change only its identity")
	registerUnsetFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("keep-definition", "unset")

	duration := func(target *job.Duration, name, usage string) {
		flags.Var(flagtypes.Text(positiveDuration{target}), name, usage)
	}
	duration(&spec.NoSuccessFor, "no-success-for", "also report if the schedule has not succeeded for this `duration`")
	duration(&spec.GroupWait, "group-wait",
		"collect changes for this `duration` before sending a message (default: "+job.DefaultAlertGroupWait.String()+")")
	duration(&spec.Interval, "interval", "minimum `duration` between messages (default: "+job.DefaultAlertInterval.String()+")")
	duration(&spec.ResolveAfter, "resolve-after",
		"resolve a group of events after it has been quiet for this `duration` (default: "+job.DefaultAlertResolveAfter.String()+")")
	duration(&spec.RemindEvery, "remind-every", "repeat unresolved problems after this `duration` without a message")
	return cmd
}

// alertWithoutDefaults returns an alert's definition without the values that the cluster has derived from
// other fields or from its author. They must be derived again when those change.
func alertWithoutDefaults(alert *api.Alert) job.AlertSpec {
	spec := alert.AlertSpec
	if spec.RunAs == alert.UpdatedBy {
		spec.RunAs = ""
	}
	if spec.ResolveAfter == job.DefaultAlertResolveAfter {
		spec.ResolveAfter = 0
	}

	defaultSeverity := api.SeverityWarning
	if len(spec.Conditions) > 0 {
		defaultSeverity = api.SeverityInfo
	}
	if spec.MinSeverity == defaultSeverity {
		spec.MinSeverity = ""
	}
	return spec
}

func newAlertMuteCmd(a *app) *cobra.Command {
	var from, until time.Time
	var length job.Duration
	cmd := &cobra.Command{
		Use:   "mute NAME",
		Short: "Mute an alert for a time or a maintenance window",
		Long: `Mute an alert, or extend its mute. A muted alert sends only the resolutions of problems
that it has already announced. When the mute ends, it reports the problems that remain.`,
		Example: `  orrery alert mute health --for 2h
  orrery alert mute health --from 2040-03-03T22:00:00Z --until 2040-03-04T02:00:00Z`,
		Args: oneArg("an alert name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			if hasUntil, hasFor := !until.IsZero(), length != 0; hasUntil == hasFor {
				return exit.Usagef("specify either --for or --until, as in --for 2h")
			}

			alert, err := a.client.Alerts.Mute(ctx, args[0], api.AlertMute{
				From:  job.TimeOf(from),
				Until: job.TimeOf(until),
				For:   length,
			})
			if err != nil {
				return err
			}
			return a.out.PrintResult(alert, "alert %s is muted from %s until %s\n", alert.Name, alert.MutedFrom, alert.MutedUntil)
		}),
	}

	flags := cmd.Flags()
	flags.Var(flagtypes.FutureTime(&from), "from", "start at this `time`: a timestamp, a local date or a duration from now (default: now)")
	flags.Var(flagtypes.FutureTime(&until), "until", "end at this `time`")
	flags.Var(flagtypes.Text(positiveDuration{&length}), "for", "end after this `duration`")
	return cmd
}

// positiveDuration parses a flag into a duration that must be greater than zero. The API treats zero as
// unset, so it would silently replace an explicit zero with the default.
type positiveDuration struct{ to *job.Duration }

func (d positiveDuration) UnmarshalText(text []byte) error {
	err := d.to.UnmarshalText(text)
	if err == nil && *d.to <= 0 {
		return fmt.Errorf("%s is too short; the minimum is 1s", text)
	}
	return err
}

// alertSelectionText describes what an alert reports.
func alertSelectionText(spec *job.AlertSpec) string {
	text := strings.Join(slices.Concat(spec.Events, spec.CustomEvents), ", ") + " events"
	if !spec.WatchesEvents() {
		// The info severity has no text, because it includes every condition.
		severityTexts := map[string]string{api.SeverityWarning: "warning and critical", api.SeverityCritical: "critical"}
		selection := strings.TrimSpace(severityTexts[spec.MinSeverity] + " " + strings.Join(spec.Conditions, ", "))
		text = cmp.Or(selection, "all") + " conditions"
	}

	var filters []string
	addFilter := func(name, value string) {
		if value != "" {
			filters = append(filters, name+" "+value)
		}
	}
	addFilter("schedule", spec.Schedule)
	addFilter("workflow", spec.Workflow)
	addFilter("type", spec.Type)
	addFilter("queue", spec.Queue)
	if len(filters) > 0 {
		text += " of " + strings.Join(filters, " and ")
	}

	if spec.AllNamespaces {
		text += " in all namespaces"
	}
	if spec.NoSuccessFor > 0 {
		text += ", including " + spec.NoSuccessFor.String() + " without a success"
	}
	return text
}

// alertDeliveryText summarizes whether an alert's messages arrive.
func alertDeliveryText(alert *api.Alert) string {
	last := alert.LastDelivery
	switch {
	case alert.Error != "":
		return "cannot send"
	case last == nil:
		return ""
	case last.State == job.DeliveryPending && last.Attempts > 0:
		return "failed " + textutil.FormatCount(last.Attempts, "time")
	case last.State == job.DeliveryDelivered:
		return output.FormatAge(last.LastAttemptAt, time.Now()) + " ago"
	default:
		return last.State
	}
}

func newAlertLsCmd(a *app) *cobra.Command {
	return newListCmd(a, "List alerts", fromSlice((*client.AlertsService).List), output.ListFormat[*api.Alert]{
		Header: []string{"ALERT", "STATUS", "CHANNEL", "LAST DELIVERY", "REPORTS"},
		RowCells: func(alert *api.Alert) []any {
			return []any{alert.Name, alert.Status, alert.Channel, alertDeliveryText(alert), alertSelectionText(&alert.AlertSpec)}
		},
		EmptyMessage: "no alerts yet; create one with",
		EmptyCommand: "alert set NAME --channel CHANNEL",
	})
}

func (a *app) showAlert(alert *api.Alert, now time.Time) error {
	errorText := alert.Error
	if errorText == "" && alert.LastDelivery != nil {
		errorText = alert.LastDelivery.Error
	}

	err := a.out.PrintFields(
		"alert", alert.Name,
		"status", alert.Status,
		"muted from", output.FormatTimestampWithAge(alert.MutedFrom, now),
		"muted until", output.FormatTimestampWithAge(alert.MutedUntil, now),
		"reports", alertSelectionText(&alert.AlertSpec),
		"channel", alert.Channel,
		"run as", alert.RunAs,
		"group wait", alert.GroupWait.String(),
		"interval", alert.Interval.String(),
		"resolve after", output.DurationOrEmpty(alert.ResolveAfter),
		"remind every", output.DurationOrEmpty(alert.RemindEvery),
		"last delivery", alertDeliveryText(alert),
		"error", errorText,
	)
	if err != nil || len(alert.Problems) == 0 {
		return err
	}

	a.out.Printf("\n")
	table := a.out.NewTable("PROBLEM", "NAMESPACE", "AGE", "COUNT", "CAUSE")
	for _, problem := range alert.Problems {
		var count any = "-" // only events and grouped conditions are counted
		if problem.Total > 0 {
			count = problem.Total
		}
		table.AddRow(problem.Kind, problem.Namespace, output.FormatAge(problem.Since, now), count, problem.Cause)
	}
	return table.Flush()
}

func newAlertDeliveriesCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "deliveries NAME",
		Short: "List an alert's latest messages and their delivery attempts",
		Args:  oneArg("an alert name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			return output.ListFormat[*job.AlertDelivery]{
				Header: []string{"AGE", "STATE", "ATTEMPTS", "TITLE", "ERROR"},
				RowCells: func(d *job.AlertDelivery) []any {
					return []any{output.FormatAge(d.CreatedAt, time.Now()), d.State, d.Attempts, d.Title, d.Error}
				},
				EmptyMessage: "the alert has sent no messages yet",
			}.Print(a.out, output.SliceSeq(a.client.Alerts.Deliveries(ctx, args[0])))
		}),
	}
}
