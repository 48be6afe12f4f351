package cli

import (
	"context"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// agentActionCmdSpec is what is done to agents, for those that are named or for all that a selector takes.
type agentActionCmdSpec struct {
	use, shortHelp, longHelp, example string
	addFlags                          func(cmd *cobra.Command)
	applyToOne                        func(ctx context.Context, c *client.Client, id string) (*api.Agent, error)
	applyToSelected                   func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error)
	// resultText says what has become of an agent.
	resultText func(ag *api.Agent) string
}

func newAgentActionCmd(a *app, spec agentActionCmdSpec) *cobra.Command {
	var selector string
	var dryRun bool
	cmd := &cobra.Command{
		Use: spec.use, Short: spec.shortHelp, Long: spec.longHelp, Example: spec.example,
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if (selector == "") == (len(args) == 0) {
				return exit.Usagef("name agents, or choose them with --select")
			}
			if selector != "" {
				s := c.AgentsBy(selector)
				s.DryRun = dryRun
				return a.applyToSelectedAgents(ctx, s, spec.applyToSelected)
			}
			for _, id := range args {
				ag, err := spec.applyToOne(ctx, c, id)
				if err != nil {
					return err
				}
				if a.out.JSONMode {
					if err := a.out.PrintJSON(ag); err != nil {
						return err
					}
				}
				a.out.PrintfUnlessJSON("agent %s %s\n", ag.ID, spec.resultText(ag))
			}
			return nil
		}),
	}
	cmd.Flags().StringVar(&selector, "select", "", selectorFlagHelp)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "with --select, only show which agents it would be")
	if spec.addFlags != nil {
		spec.addFlags(cmd)
	}
	return cmd
}

func (a *app) applyToSelectedAgents(ctx context.Context, s *client.SelectedAgents, apply func(context.Context, *client.SelectedAgents) (*api.AgentActionResult, error)) error {
	r, err := apply(ctx, s)
	switch {
	case err != nil:
		return err
	case a.out.JSONMode:
		return a.out.PrintJSON(r)
	case len(r.Agents) == 0:
		a.out.StderrPrintf("no agent fits\n")
	case s.DryRun:
		a.out.Printf("%s\n", strings.Join(r.Agents, "\n"))
	default:
		a.out.Printf("%d agents fit, %d are changed\n", len(r.Agents), r.Changed)
	}
	return nil
}

func newAgentsCordonCmd(a *app) *cobra.Command {
	var f pauseFlags
	until := func() (time.Time, error) { return f.resumeTime() }
	return newAgentActionCmd(a, agentActionCmdSpec{
		use: "cordon [ID...]", shortHelp: "Give agents no more jobs; what runs goes on",
		example: `  orrery agents cordon web-1 --reason "new disk" --for 2h
  orrery agents cordon --select 'version<2.1'`,
		addFlags: func(cmd *cobra.Command) { f.register(cmd, "agent") },
		applyToOne: func(ctx context.Context, c *client.Client, id string) (*api.Agent, error) {
			end, err := until()
			if err != nil {
				return nil, err
			}
			return c.CordonAgent(ctx, id, f.reason, end)
		},
		applyToSelected: func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error) {
			end, err := until()
			if err != nil {
				return nil, err
			}
			return s.Cordon(ctx, f.reason, end)
		},
		resultText: func(ag *api.Agent) string {
			text := "is cordoned"
			if ag.Cordoned != nil {
				text += untilSuffix(ag.Cordoned.Until)
			}
			if ag.Load != nil && ag.Load.Held > 0 {
				text += "; it has " + textutil.Plural(ag.Load.Held, "job") + " left"
			}
			return text
		},
	})
}

func newAgentsUncordonCmd(a *app) *cobra.Command {
	return newAgentActionCmd(a, agentActionCmdSpec{
		use: "uncordon [ID...]", shortHelp: "Give agents jobs again",
		longHelp: `Give agents jobs again. A shutdown or restart that was not carried out yet is called off.`,
		applyToOne: func(ctx context.Context, c *client.Client, id string) (*api.Agent, error) {
			return c.UncordonAgent(ctx, id)
		},
		applyToSelected: func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error) {
			return s.Uncordon(ctx)
		},
		resultText: func(*api.Agent) string { return "gets jobs again" },
	})
}

func newAgentsStopCmd(a *app, action job.OrderAction, short, extraHelp string) *cobra.Command {
	var r api.AgentStopRequest
	return newAgentActionCmd(a, agentActionCmdSpec{
		use: action.String() + " [ID...]", shortHelp: short,
		longHelp: short + `.

It gets no more jobs, and goes when those that it has have ended, however long that
takes; with --now they have as long as the agent gives them when it is stopped. An agent
that is away is told when it comes back, unless its process has ended by then.` + extraHelp,
		example: "  orrery agents " + action.String() + " web-1\n  orrery agents " + action.String() + " --select group=web",
		addFlags: func(cmd *cobra.Command) {
			cmd.Flags().StringVar(&r.Reason, "reason", "", "`why`, for people")
			cmd.Flags().BoolVar(&r.Immediate, "now", false, "don't wait until its jobs have ended")
			cmd.Flags().Var(flagtypes.Duration(&r.Within), "within", "wait no longer than this `duration` for the end of its jobs")
		},
		applyToOne: func(ctx context.Context, c *client.Client, id string) (*api.Agent, error) {
			return c.OrderAgent(ctx, id, action, r)
		},
		applyToSelected: func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error) {
			return s.Order(ctx, action, r)
		},
		resultText: func(ag *api.Agent) string {
			switch {
			case ag.Order != nil && ag.Load != nil && ag.Load.Held > 0:
				return "does so after its last job; it has " + textutil.Plural(ag.Load.Held, "job") + " left"
			case ag.Order != nil && ag.Status.Offline():
				return "is away; it is told when it comes back"
			case ag.Status == job.AgentLeft:
				return "has left"
			}
			return "was told"
		},
	})
}

func newAgentsLabelCmd(a *app) *cobra.Command {
	labels := make(map[string]*string)
	cmd := newAgentActionCmd(a, agentActionCmdSpec{
		use: "label [ID...] KEY=VALUE... KEY-...", shortHelp: "Change the labels that the server gives agents",
		longHelp: `Change the labels that the server gives agents. They win over those that agents give
themselves, and stay when an agent is away. KEY- removes one.`,
		example: `  orrery agents label web-1 env=prod canary-
  orrery agents label --select group=web tier=front`,
		applyToOne: func(ctx context.Context, c *client.Client, id string) (*api.Agent, error) {
			return c.LabelAgent(ctx, id, labels)
		},
		applyToSelected: func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error) {
			return s.Label(ctx, labels)
		},
		resultText: func(ag *api.Agent) string { return "has the labels " + labelsText(ag.AllLabels()) },
	})
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var ids []string
		for _, arg := range args {
			if key, value, ok := strings.Cut(arg, "="); ok {
				labels[key] = &value
			} else if key, ok := strings.CutSuffix(arg, "-"); ok {
				labels[key] = nil
			} else {
				ids = append(ids, arg)
			}
		}
		if len(labels) == 0 {
			return exit.Usagef("name a label, as in env=prod, or canary- to remove one")
		}
		return run(cmd, ids)
	}
	return cmd
}

func newAgentsRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "rm ID...",
		Short: "Forget agents that are gone",
		Long: `Forget agents that are gone, with what operators have said of them. Agents of which they
have said nothing are forgotten by themselves after a while (the setting agent_retention).`,
		Args: requireArgCount(1, -1, "the ids of agents"),
		RunE: a.runEForEachName("agent %s is forgotten\n", (*client.Client).DeleteAgent),
	}
}
