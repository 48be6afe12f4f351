package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newChannelCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "channel",
		Aliases: []string{"channels"},
		Short:   "Manage webhook, Slack, Teams, PagerDuty and email destinations",
		Long: `Manage notification channels. A channel is a named destination for the messages of alerts
and notify steps: a webhook, Slack, Microsoft Teams, PagerDuty or email.`,
	}, newChannelSetCmd(a), newChannelLsCmd(a),
		&cobra.Command{
			Use:   "show NAME",
			Short: "Show a channel without its credentials",
			Args:  oneArg("a channel name"),
			RunE: runEShowByName(a, (*client.ChannelsService).Get, func(ch *job.Channel, now time.Time) error {
				return a.out.PrintFields("channel", ch.Name,
					"type", ch.Type,
					"url", ch.URL,
					"url secret", ch.URLSecret,
					"signing secret", ch.SigningSecret,
					"routing key secret", ch.RoutingKeySecret,
					"mail server", ch.SMTP,
					"tls", ch.TLS,
					"username", ch.Username,
					"password secret", ch.PasswordSecret,
					"from", ch.From,
					"to", strings.Join(ch.To, ", "),
					"updated", output.FormatTimestampWithAge(ch.UpdatedAt, now),
					"updated by", ch.UpdatedBy)
			}),
		},
		newChannelTestCmd(a),
		&cobra.Command{
			Use:   "rm NAME...",
			Short: "Delete channels",
			Long:  "Delete channels. Later attempts to send to them fail. Their secrets are kept.",
			Args:  oneOrMore("channel names"),
			RunE:  runEForEachName(a, "channel %s deleted\n", (*client.ChannelsService).Delete),
		},
	)
}

func newChannelLsCmd(a *app) *cobra.Command {
	return newListCmd(a, "List channels", fromSlice((*client.ChannelsService).List), output.ListFormat[*job.Channel]{
		Header: []string{"CHANNEL", "TYPE", "DESTINATION"},
		RowCells: func(ch *job.Channel) []any {
			return []any{ch.Name, ch.Type, channelDestination(ch)}
		},
	})
}

func newChannelTestCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "test NAME",
		Short: "Send a test message now",
		Long:  "Send a test message now, without retries. If the delivery fails, the command prints the error.",
		Args:  oneArg("a channel name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			result, err := a.client.Channels.Test(ctx, args[0])
			if err != nil {
				return err
			}
			defer a.warnIfChannelUnused(ctx, args[0])

			if !result.Delivered {
				return fmt.Errorf("the test message was not delivered: %s", output.Sanitize(result.Error))
			}
			return a.out.PrintResult(result, "test message delivered to channel %s\n", args[0])
		}),
	}
}

// warnIfChannelUnused warns if no alert sends to a channel, because a working channel alone reports nothing.
// It prints nothing if the alerts cannot be listed.
func (a *app) warnIfChannelUnused(ctx context.Context, name string) {
	alerts, err := a.client.Alerts.List(ctx)
	usesChannel := func(alert *api.Alert) bool { return alert.Channel == name }
	if err == nil && !slices.ContainsFunc(alerts, usesChannel) {
		a.out.StderrPrintf("warning: no alert uses channel %s; create one with %s\n",
			name, a.command("alert set NAME --channel %s", name))
	}
}

func channelDestination(ch *job.Channel) string {
	if ch.Type == job.ChannelPagerDuty {
		return cmp.Or(ch.URL, "routing key in secret "+ch.RoutingKeySecret)
	}
	return cmp.Or(ch.URL, strings.Join(ch.To, ", "), "URL in secret "+ch.URLSecret)
}
