package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/validate"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// twinStatusNote explains why a twin that has not converged may have an outdated reported state. It
// returns "" if the reported state is current.
func twinStatusNote(twin *api.Twin) string {
	switch {
	case twin.Error != "":
		return "the agent could not apply the desired state"
	case twin.Unconfirmed:
		return "the agent has not confirmed its state since it last connected, or since a restore or recovery"
	case twin.ObservedVersion != 0 && twin.ObservedVersion != twin.Desired.Version:
		return "the agent has not applied the latest desired state"
	}
	return ""
}

func newTwinCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "twin",
		Aliases: []string{"twins"},
		Short:   "Manage the desired and reported state of agents",
		Long: `Manage the desired and reported state of agents.

An agent's twin holds two JSON documents: the desired state that you set, and the state that
the agent reports. A connected agent receives changes immediately, and an offline agent
receives them when it reconnects.`,
	}, newTwinLsCmd(a),
		&cobra.Command{
			Use:   "show AGENT",
			Short: "Show an agent's desired and reported state",
			Args:  oneArg("an agent ID"),
			RunE:  runEShowByName(a, (*client.TwinsService).Get, a.showTwin),
		},
		newTwinSetCmd(a), newTwinDiffCmd(a),
		&cobra.Command{
			Use:   "rm AGENT...",
			Short: "Delete the desired and reported state of agents",
			Args:  oneOrMore("agent IDs"),
			RunE:  runEForEachName(a, "twin of agent %s deleted\n", (*client.TwinsService).Delete),
		},
	)
}

func newTwinLsCmd(a *app) *cobra.Command {
	return newListCmd(a, "List twins and whether they have converged", fromSlice((*client.TwinsService).List),
		output.ListFormat[api.TwinSummary]{
			Header: []string{"AGENT", "CONVERGED", "UPDATED", "ERROR"},
			RowCells: func(s api.TwinSummary) []any {
				converged := "yes"
				if s.Differs {
					converged = "no"
				}
				return []any{s.Agent, converged, output.FormatAge(s.UpdatedAt, time.Now()), s.Error}
			},
			EmptyMessage: "no twins yet; create one with",
			EmptyCommand: "twin set AGENT FIELD=VALUE",
		})
}

func (a *app) showTwin(twin *api.Twin, now time.Time) error {
	version := func(state *job.TwinState) string {
		if state.Version == 0 {
			return "none"
		}
		text := fmt.Sprintf("version %d, %s", state.Version, output.FormatTimestampWithAge(state.UpdatedAt, now))
		if state.UpdatedBy != "" {
			text += " by " + state.UpdatedBy
		}
		return text
	}

	converged := "yes"
	if twin.Difference != nil {
		converged = "no"
		if note := twinStatusNote(twin); note != "" {
			converged = "no, because " + note
		}
	}
	observed := ""
	if twin.ObservedVersion != 0 {
		observed = fmt.Sprintf("version %d", twin.ObservedVersion)
	}

	err := a.out.PrintFields(
		"agent", twin.Agent,
		"converged", converged,
		"desired", version(&twin.Desired),
		"observed", observed,
		"reported", version(&twin.Reported),
		"error", twin.Error,
	)
	a.out.PrintSection("desired", output.IndentJSON(twin.Desired.State))
	a.out.PrintSection("reported", output.IndentJSON(twin.Reported.State))
	a.out.PrintSection("difference", output.IndentJSON(twin.Difference))
	return err
}

func newTwinSetCmd(a *app) *cobra.Command {
	var replace, dryRun bool
	var selector string
	var precondition client.Precondition
	cmd := &cobra.Command{
		Use:   "set AGENT FIELD=VALUE...",
		Short: "Change an agent's desired state",
		Long: `Change an agent's desired state. Only the fields that you specify are changed, unless you
pass --replace.

Use dots for nested fields, as in fan.speed. A value is parsed as JSON if possible, and is
otherwise a string, as is a number such as 1.10 that would lose digits. The value null removes
the field. Instead of fields, you can pass a JSON object, or - to read one from stdin.`,
		Example: `  orrery twin set pump-7 fan.speed=3 mode=night
  orrery twin set pump-7 mode=null
  orrery twin set pump-7 --replace '{"mode":"day"}'
  orrery twin set --selector group=pumps fan.speed=3`,
		Args: requireArgCount(1, -1, "an agent ID and the fields to change"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			if selector != "" {
				if replace || precondition.Revision != 0 {
					return exit.Usagef("--replace and --if-version cannot be combined with --selector")
				}
				return a.patchSelectedTwins(ctx, selector, dryRun, args)
			}

			if dryRun {
				return exit.Usagef("--dry-run requires --selector")
			}
			if len(args) < 2 {
				return exit.Usagef("specify an agent ID or --selector, followed by the fields to change")
			}

			patch, err := a.parseTwinPatch(args[1:])
			if err != nil {
				return err
			}

			change := a.client.Twins.PatchDesired
			if replace {
				change = a.client.Twins.PutDesired
			}
			twin, err := change(ctx, args[0], patch, precondition)
			if err != nil {
				return err
			}
			return a.out.PrintResult(twin, "agent %s: desired state is now version %d\n", twin.Agent, twin.Desired.Version)
		}),
	}

	cmd.Flags().BoolVar(&replace, "replace", false, "replace the whole desired state instead of merging into it")
	cmd.Flags().Uint64Var(&precondition.Revision, "if-version", 0, "apply the change only if the desired state has this `version`")
	cmd.Flags().StringVar(&selector, "selector", "", selectorFlagHelp)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "with --selector, list the matching agents without changing them")
	return cmd
}

// patchSelectedTwins patches the desired state of all agents that match selector.
func (a *app) patchSelectedTwins(ctx context.Context, selector string, dryRun bool, args []string) error {
	patch, err := a.parseTwinPatch(args)
	if err != nil {
		return err
	}

	agents := a.client.Agents.Matching(selector)
	agents.DryRun = dryRun
	return a.applyToSelectedAgents(ctx, agents, func(ctx context.Context, agents *client.SelectedAgents) (*api.AgentActionResult, error) {
		return agents.PatchDesired(ctx, patch)
	})
}

// parseTwinPatch builds a JSON merge patch from args. The arguments can take one of three forms:
//   - a JSON object
//   - "-", which reads a JSON object from stdin
//   - FIELD=VALUE pairs
func (a *app) parseTwinPatch(args []string) (job.JSON, error) {
	var text job.JSON
	var err error
	switch {
	case len(args) == 1 && args[0] == "-":
		text, err = a.readJSONFile("the desired state", "-", job.MaxTwinStateBytes)
	case len(args) == 1 && strings.HasPrefix(args[0], "{"):
		text = job.JSON(args[0])
		err = checkJSONArg("the desired state", args[0])
	default:
		text, err = encodeFieldArgs(args)
	}
	if err != nil {
		return nil, err
	}

	if problem := validate.TwinState(text); problem != "" {
		return nil, exit.Usagef("the desired state %s", problem)
	}
	return text, nil
}

// encodeFieldArgs converts FIELD=VALUE arguments to a JSON object.
func encodeFieldArgs(args []string) (job.JSON, error) {
	pairs, err := parseKeyValues(args)
	if err != nil {
		return nil, err
	}

	fields := map[string]any{}
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		if err := setNestedField(fields, strings.Split(name, "."), pairs[name]); err != nil {
			return nil, err
		}
	}
	return json.Marshal(fields)
}

// setNestedField stores value at path, creating intermediate objects as needed.
func setNestedField(object map[string]any, path []string, value string) error {
	for _, name := range path[:len(path)-1] {
		next, ok := object[name].(map[string]any)
		if !ok && object[name] != nil {
			return exit.Usagef("field %s conflicts with another argument", strings.Join(path, "."))
		}
		if !ok {
			next = map[string]any{}
			object[name] = next
		}
		object = next
	}

	last := path[len(path)-1]
	if slices.Contains(path, "") {
		return exit.Usagef("field %s has an empty segment in its path", strings.Join(path, "."))
	}

	object[last] = parseSetValue(value, nil)
	return nil
}

func newTwinDiffCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "diff AGENT",
		Short: "Show how an agent's reported state differs from its desired state",
		Args:  oneArg("an agent ID"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			twin, err := a.client.Twins.Get(ctx, args[0])
			if err != nil {
				return err
			}

			switch {
			case a.out.JSONMode:
				return a.out.PrintJSON(twin.Difference)
			case twin.Difference == nil:
				a.out.StderrPrintf("agent %s matches its desired state\n", twin.Agent)
				return nil
			case twinStatusNote(twin) != "":
				a.out.StderrPrintf("%s\n", twinStatusNote(twin))
			}

			diff := a.out.NewTable("FIELD", "REPORTED", "DESIRED")
			addTwinDiffRows(diff, "", twin.Reported.State, twin.Difference)
			return diff.Flush()
		}),
	}
}

// addTwinDiffRows adds one row for each leaf value in the desired state. Each row shows the field's
// path, the reported value and the desired value.
//
// path names the current field, such as "config.port", and is empty at the top level.
func addTwinDiffRows(table *output.Table, path string, reported, desired job.JSON) {
	var reportedFields, desiredFields map[string]job.JSON
	if json.Unmarshal(desired, &desiredFields) != nil || len(desiredFields) == 0 {
		table.AddRow(path, string(reported), string(desired))
		return
	}

	_ = json.Unmarshal(reported, &reportedFields) // ignore the error: if the reported value is not an object, treat it as having no fields
	for _, name := range slices.Sorted(maps.Keys(desiredFields)) {
		addTwinDiffRows(table, strings.TrimPrefix(path+"."+name, "."), reportedFields[name], desiredFields[name])
	}
}
