package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newTwinCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:     "twin",
		Aliases: []string{"twins"},
		Short:   "Say what agents should be, and see what they say they are",
		Long: `Each agent has a twin: the state that is desired, and the one that it reports. A change
reaches the agent at once, or when it comes back.`,
	})
	cmd.AddCommand(newTwinLsCmd(a), newTwinShowCmd(a), newTwinSetCmd(a), newTwinDiffCmd(a), newTwinRmCmd(a))
	return cmd
}

func newTwinLsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List twins, and whether the agents are as desired", Args: noArgs(),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			now := time.Now()
			return output.ListFormat[api.TwinSummary]{
				Header: []string{"AGENT", "AS DESIRED", "DESIRED", "REPORTED", "SEEN", "CHANGED", "ERROR"},
				RowCells: func(s api.TwinSummary) []any {
					as := "yes"
					if s.Differs {
						as = "no"
					}
					return []any{s.Agent, as, output.NumberOrEmpty(s.Desired), output.NumberOrEmpty(s.Reported), output.NumberOrEmpty(s.Seen), output.FormatAge(s.Changed, now), s.Error}
				},
				EmptyMessage: "no twins yet; `orrery twin set AGENT FIELD=VALUE` makes one",
			}.Print(a.out, output.SliceSeq(c.Twins(ctx)))
		}),
	}
}

func newTwinShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "show AGENT", Short: "Show what an agent should be, and what it says it is", Args: requireArgCount(1, 1, "the id of an agent"),
		RunE: runEShowByName(a, (*client.Client).Twin, a.showTwin),
	}
}

func (a *app) showTwin(t *api.Twin, now time.Time) error {
	version := func(s *job.TwinState) string {
		if s.Version == 0 {
			return "none"
		}
		text := fmt.Sprintf("version %d, %s", s.Version, output.FormatTimestampWithAge(s.UpdatedAt, now))
		if s.UpdatedBy != "" {
			text += " by " + s.UpdatedBy
		}
		return text
	}
	as := "yes"
	if t.Difference != nil {
		as = "no"
	}
	seen := ""
	if t.SeenVersion != 0 {
		seen = fmt.Sprintf("version %d", t.SeenVersion)
	}
	err := a.out.PrintFields("agent", t.Agent, "as desired", as, "desired", version(&t.Desired), "seen", seen, "reported", version(&t.Reported), "error", t.Error)
	a.out.PrintSection("desired", output.IndentJSON(t.Desired.State))
	a.out.PrintSection("reported", output.IndentJSON(t.Reported.State))
	a.out.PrintSection("differs", output.IndentJSON(t.Difference))
	return err
}

func newTwinSetCmd(a *app) *cobra.Command {
	var replace, dryRun bool
	var selector string
	var when client.Precondition
	cmd := &cobra.Command{
		Use:   "set AGENT FIELD=VALUE...",
		Short: "Change what an agent should be",
		Long: `Change what an agent should be: only the fields that are named. A field can be one in
another, as in fan.speed. A value is JSON, or else text; null takes the field away. A whole JSON
object can be given instead of fields, or - to read one from standard input.`,
		Example: `  orrery twin set pump-7 fan.speed=3 mode=night
  orrery twin set pump-7 mode=null
  orrery twin set pump-7 --replace '{"mode":"day"}'
  orrery twin set --select group=pumps fan.speed=3`,
		Args: requireArgCount(1, -1, "the id of an agent, and what to change"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if selector != "" {
				if replace || when.Revision != 0 {
					return exit.Usagef("--replace and --if-version are for one agent")
				}
				return a.patchSelectedTwins(cmd.Context(), selector, dryRun, args)
			}
			if len(args) < 2 {
				return exit.Usagef("name an agent, or choose some with --select, and say what to change")
			}
			patch, err := a.parseTwinPatch(args[1:])
			if err != nil {
				return err
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			change := c.PatchDesired
			if replace {
				change = c.PutDesired
			}
			t, err := change(cmd.Context(), args[0], patch, when)
			if err != nil {
				return err
			}
			return a.out.PrintResult(t, "agent %s: version %d is desired\n", t.Agent, t.Desired.Version)
		},
	}
	cmd.Flags().BoolVar(&replace, "replace", false, "what is given is all that is desired")
	cmd.Flags().Uint64Var(&when.Revision, "if-version", 0, "only when the desired state has this `version`")
	cmd.Flags().StringVar(&selector, "select", "", selectorFlagHelp)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "with --select, only show which agents it would be")
	return cmd
}

// patchSelectedTwins changes what all agents should be that a selector takes.
func (a *app) patchSelectedTwins(ctx context.Context, selector string, dryRun bool, args []string) error {
	patch, err := a.parseTwinPatch(args)
	if err != nil {
		return err
	}
	c, err := a.newClient()
	if err != nil {
		return err
	}
	s := c.AgentsBy(selector)
	s.DryRun = dryRun
	return a.applyToSelectedAgents(ctx, s, func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error) {
		return s.PatchDesired(ctx, patch)
	})
}

// parseTwinPatch reads a merge patch: an object, - for one on standard input, or fields.
func (a *app) parseTwinPatch(args []string) (job.JSON, error) {
	text := job.JSON(args[0])
	if len(args) == 1 && args[0] == "-" {
		var err error
		if text, err = io.ReadAll(io.LimitReader(a.stdin, job.MaxTwinStateBytes+1)); err != nil {
			return nil, err
		}
	} else if len(args) > 1 || !strings.HasPrefix(args[0], "{") {
		fields := map[string]any{}
		for _, arg := range args {
			name, value, ok := strings.Cut(arg, "=")
			if !ok || name == "" {
				return nil, exit.Usagef("%q is not FIELD=VALUE", output.CollapseAndTruncate(arg, 40))
			}
			if err := setNestedField(fields, strings.Split(name, "."), value); err != nil {
				return nil, err
			}
		}
		var err error
		if text, err = json.Marshal(fields); err != nil {
			return nil, err
		}
	}
	if problem := model.ValidateTwinState(text); problem != "" {
		return nil, exit.Usagef("what is desired %s", problem)
	}
	return text, nil
}

// setNestedField puts a value into an object, at a path.
func setNestedField(in map[string]any, path []string, value string) error {
	for _, name := range path[:len(path)-1] {
		next, ok := in[name].(map[string]any)
		if !ok && in[name] != nil {
			return exit.Usagef("%s is given twice", strings.Join(path, "."))
		}
		if !ok {
			next = map[string]any{}
			in[name] = next
		}
		in = next
	}
	last := path[len(path)-1]
	if _, duplicate := in[last]; duplicate || slices.Contains(path, "") {
		return exit.Usagef("%s is given twice, or is no field", strings.Join(path, "."))
	}
	in[last] = value
	if text := job.JSON(value); text.Valid() {
		in[last] = json.RawMessage(text)
	}
	return nil
}

func newTwinDiffCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "diff AGENT", Short: "Show where an agent is not as desired", Args: requireArgCount(1, 1, "the id of an agent"),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			t, err := c.Twin(ctx, args[0])
			switch {
			case err != nil:
				return err
			case a.out.JSONMode:
				return a.out.PrintJSON(t.Difference)
			case t.Difference == nil:
				a.out.StderrPrintf("agent %s is as desired\n", t.Agent)
				return nil
			}
			diff := a.out.NewTable("FIELD", "REPORTED", "DESIRED")
			addTwinDiffRows(diff, "", t.Reported.State, t.Difference)
			return diff.Flush()
		}),
	}
}

// addTwinDiffRows has a line for each value that is not reported as it is desired.
func addTwinDiffRows(t *output.Table, at string, reported, desired job.JSON) {
	var got, want map[string]job.JSON
	if json.Unmarshal(desired, &want) != nil || len(want) == 0 {
		t.AddRow(at, string(reported), string(desired))
		return
	}
	_ = json.Unmarshal(reported, &got) // what is no object has no fields
	names := make([]string, 0, len(want))
	for name := range want {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		addTwinDiffRows(t, strings.TrimPrefix(at+"."+name, "."), got[name], want[name])
	}
}

func newTwinRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "rm AGENT...", Aliases: []string{"delete"}, Short: "Forget what agents should be, and what they said they are",
		Args: requireArgCount(1, -1, "the ids of agents"),
		RunE: a.runEForEachName("agent %s has no twin any more\n", (*client.Client).DeleteTwin),
	}
}
