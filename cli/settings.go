package cli

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func newSettingsCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "settings",
		Short: "Show and change cluster settings",
		Long: `Show and change cluster settings. Without a subcommand, this command lists each setting with
its current value, default and description.

Settings apply to all nodes and persist across restarts, and changes take effect
immediately. To configure an individual node, use the flags of "orrery server".`,
		Example: `  orrery settings
  orrery settings set retention_completed=7d cancel_grace=30s
  orrery settings reset cancel_grace`,
	}

	asCommandGroup(cmd, newSettingsSetCmd(a), newSettingsResetCmd(a), newSettingsLimitsCmd(a))
	cmd.RunE = withArgs(func(ctx context.Context, args []string) error {
		if len(args) > 0 {
			return unknownCommandError(cmd, args)
		}

		current, err := a.client.Settings.Get(ctx)
		if err != nil {
			return err
		}
		if a.out.JSONMode {
			return a.out.PrintJSON(current)
		}

		table := a.out.NewTable("SETTING", "VALUE", "DEFAULT", "DESCRIPTION")
		for _, setting := range current.Settings {
			table.AddRow(setting.Name, setting.Value, setting.Default, setting.Description)
		}
		return table.Flush()
	})
	return cmd
}

func newSettingsLimitsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "limits",
		Short: "List the fixed system limits",
		Args:  noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			return output.ListFormat[job.SystemLimit]{
				Header: []string{"LIMIT", "VALUE", "DESCRIPTION"},
				RowCells: func(l job.SystemLimit) []any {
					return []any{l.Name, (&model.SettingDefinition{Unit: l.Unit}).Format(l.Value), l.Description}
				},
			}.Print(a.out, output.SliceSeq(a.client.Settings.SystemLimits(ctx)))
		}),
	}
}

func newSettingsSetCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "set NAME=VALUE...",
		Short:   "Change one or more settings atomically",
		Example: `  orrery settings set retention_completed=7d event_feed_size=256MiB`,
		Args:    oneOrMore("NAME=VALUE pairs, such as retention_completed=7d"),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			var names []string
			for _, s := range model.AllSettings() {
				names = append(names, s.Name+"=\t"+s.Description)
			}
			return names, cobra.ShellCompDirectiveNoSpace | cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			values, err := parseKeyValues(args)
			if err != nil {
				return err
			}
			return changeSettings(cmd, a, client.SettingsChange{Values: values})
		},
	}
}

func newSettingsResetCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "reset NAME...",
		Short:             "Reset settings to their defaults",
		Example:           `  orrery settings reset retention_completed`,
		Args:              oneOrMore("setting names"),
		ValidArgsFunction: cobra.FixedCompletions(model.SettingNames(), cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeSettings(cmd, a, client.SettingsChange{Reset: args})
		},
	}
}

// changeSettings applies the given change and prints the new values of the affected settings. It
// leaves validation to the node, because the node may support settings that are unknown to this
// version of the CLI.
func changeSettings(cmd *cobra.Command, a *app, change client.SettingsChange) error {
	updated, err := a.client.Settings.Patch(cmd.Context(), change)
	if err != nil {
		return err
	}
	if a.out.JSONMode {
		return a.out.PrintJSON(updated)
	}

	isChanged := func(name string) bool {
		_, set := change.Values[name]
		return set || slices.Contains(change.Reset, name)
	}
	for _, setting := range updated.Settings {
		if isChanged(setting.Name) {
			a.out.Printf("%s is %s\n", setting.Name, setting.Value)
		}
	}
	return nil
}
