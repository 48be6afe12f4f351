package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// agentActionCmdSpec describes a command that acts on agents, which are given by ID or by
// --selector.
type agentActionCmdSpec struct {
	use, shortHelp, longHelp, example string
	addFlags                          func(cmd *cobra.Command)
	applyToOne                        func(ctx context.Context, id string) (*api.Agent, error)
	applyToSelected                   func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error)
	// resultText returns the end of the confirmation message. The command prints it after the word
	// "agent" and the agent's ID.
	resultText func(ag *api.Agent) string
}

func newAgentActionCmd(a *app, spec agentActionCmdSpec) *cobra.Command {
	var selector string
	var dryRun bool
	cmd := &cobra.Command{
		Use:     spec.use,
		Short:   spec.shortHelp,
		Long:    spec.longHelp,
		Example: spec.example,
		RunE: withArgs(func(ctx context.Context, args []string) error {
			if hasSelector, hasIDs := selector != "", len(args) > 0; hasSelector == hasIDs {
				return exit.Usagef("specify either agent IDs or --selector")
			}
			if dryRun && selector == "" {
				return exit.Usagef("--dry-run requires --selector")
			}

			if selector != "" {
				selection := a.client.Agents.Matching(selector)
				selection.DryRun = dryRun
				return a.applyToSelectedAgents(ctx, selection, spec.applyToSelected)
			}

			return a.forEachAgent(args, func(id string) error {
				ag, err := spec.applyToOne(ctx, id)
				if err != nil {
					return err
				}
				return a.out.PrintResult(ag, "agent %s %s\n", ag.ID, spec.resultText(ag))
			})
		}),
	}

	cmd.Flags().StringVar(&selector, "selector", "", selectorFlagHelp)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "with --selector, list the matching agents without changing them")
	if spec.addFlags != nil {
		spec.addFlags(cmd)
	}
	return cmd
}

// forEachAgent calls do for each agent. It continues if an agent is not found or is in the wrong
// state, and stops at any other error. If there are several agents, it names all that were not changed.
func (a *app) forEachAgent(ids []string, do func(id string) error) error {
	if len(ids) == 1 {
		return do(ids[0])
	}

	var failed []string
	for i, id := range ids {
		err := do(id)
		if err == nil {
			continue
		}

		if e, ok := errors.AsType[*client.Error](err); ok && (e.Kind() == job.NotFound || e.Kind() == job.Conflict) {
			a.out.StderrPrintf("%s\n", output.Sanitize(e.Message()))
			failed = append(failed, id)
			continue
		}

		if rest := ids[i+1:]; len(rest) > 0 {
			a.out.StderrPrintf("stopped at agent %s; not attempted: %s\n", id, strings.Join(rest, ", "))
		}
		return err
	}

	if len(failed) > 0 {
		return exit.Failuref("", "%d of %d agents were not changed: %s", len(failed), len(ids), strings.Join(failed, ", "))
	}
	return nil
}

// applyToSelectedAgents applies an action to the agents that match a selector, and prints the result.
// A selector that matches no agents is an error, except in a dry run.
func (a *app) applyToSelectedAgents(
	ctx context.Context,
	selection *client.SelectedAgents,
	apply func(context.Context, *client.SelectedAgents) (*api.AgentActionResult, error),
) error {
	result, err := apply(ctx, selection)
	if err != nil {
		return err
	}

	switch {
	case len(result.Agents) == 0 && !selection.DryRun:
		return exit.Failuref("", "no agents match the selector").WithHint("list agents with " + a.command("agent ls"))
	case a.out.JSONMode:
		return a.out.PrintJSON(result)
	case len(result.Agents) == 0:
		a.out.StderrPrintf("no agents match the selector\n")
	case selection.DryRun:
		a.out.Printf("%s\n", strings.Join(result.Agents, "\n"))
	default:
		a.out.Printf("agents matched: %d, changed: %d\n", len(result.Agents), result.Changed)
	}

	if len(result.Offline) > 0 {
		a.out.StderrPrintf("offline: %s\n", strings.Join(result.Offline, ", "))
	}
	return nil
}

func newAgentCordonCmd(a *app) *cobra.Command {
	var pause pauseFlags
	var pinnedOnly bool
	request := func() api.CordonRequest {
		return api.CordonRequest{Reason: pause.reason, Until: pause.until, PinnedOnly: pinnedOnly}
	}

	return newAgentActionCmd(a, agentActionCmdSpec{
		use:       "cordon [ID...]",
		shortHelp: "Stop dispatching jobs to agents",
		longHelp: `Stop dispatching jobs to agents. Jobs that are already running continue. The cordon
lasts until you run "orrery agent uncordon", or until the time set by --for or --until.
It belongs to the agent's ID, so an agent without --id loses it at a restart.

With --pinned-only, the agents still continue the jobs that are pinned to their handler
versions. List those jobs with "orrery job ls --pinned-version". Such a cordon also ends
when an agent reconnects with a new version, and it never replaces a full cordon.`,
		example: `  orrery agent cordon web-1 --reason "new disk" --for 2h
  orrery agent cordon --selector 'version<2.1'
  orrery agent cordon --selector 'order.fulfill@=1' --pinned-only`,
		addFlags: func(cmd *cobra.Command) {
			pause.register(cmd, "agent")
			cmd.Flags().BoolVar(&pinnedOnly, "pinned-only", false, "keep dispatching the jobs that are pinned to the agent's handler versions")
		},
		applyToOne: func(ctx context.Context, id string) (*api.Agent, error) {
			return a.client.Agents.Cordon(ctx, id, request())
		},
		applyToSelected: func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error) {
			return s.Cordon(ctx, request())
		},
		resultText: func(ag *api.Agent) string {
			text := "is cordoned"
			if ag.Cordoned != nil {
				text += untilSuffix(ag.Cordoned.Until)
			}
			if ag.PinnedOnly {
				return text + ", except for pinned jobs"
			}
			if ag.Load != nil && ag.Load.Assigned > 0 {
				text += "; it has " + textutil.FormatCount(ag.Load.Assigned, "job") + " left"
			}
			return text
		},
	})
}

func newAgentUncordonCmd(a *app) *cobra.Command {
	return newAgentActionCmd(a, agentActionCmdSpec{
		use:       "uncordon [ID...]",
		shortHelp: "Resume dispatching jobs to agents",
		longHelp:  `Resume dispatching jobs to agents. This also cancels a pending shutdown or restart.`,
		applyToOne: func(ctx context.Context, id string) (*api.Agent, error) {
			return a.client.Agents.Uncordon(ctx, id)
		},
		applyToSelected: func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error) {
			return s.Uncordon(ctx)
		},
		resultText: func(*api.Agent) string { return "is uncordoned" },
	})
}

func newAgentStopCmd(a *app, action job.StopAction, short, extraHelp string) *cobra.Command {
	return newAgentActionCmd(a, agentStopCmdSpec(a, action, short, extraHelp))
}

func agentStopCmdSpec(a *app, action job.StopAction, short, extraHelp string) agentActionCmdSpec {
	var request api.AgentStopRequest
	return agentActionCmdSpec{
		use:       action.String() + " [ID...]",
		shortHelp: short,
		longHelp: short + `.

Each agent receives no new jobs and stops when its current jobs have finished. By default
it waits indefinitely; use --timeout to limit the wait, or --now to skip it. When the wait
ends, any jobs that are still running get the agent's grace period to finish (set with
"orrery agent start --drain-timeout").

An offline agent receives the request when it reconnects, unless its process has exited
in the meantime.` + extraHelp,
		example: "  orrery agent " + action.String() + " web-1\n  orrery agent " + action.String() + " --selector group=web",
		addFlags: func(cmd *cobra.Command) {
			cmd.Flags().StringVar(&request.Reason, "reason", "", "`reason` to record with the request")
			cmd.Flags().BoolVar(&request.Immediate, "now", false, "stop now; running jobs get only the agent's grace period (its --drain-timeout) to finish")
			cmd.Flags().Var(flagtypes.Duration(&request.Timeout), "timeout",
				"maximum `duration` that the agent waits for its running jobs before it stops (default: no limit)")
		},
		applyToOne: func(ctx context.Context, id string) (*api.Agent, error) {
			return a.client.Agents.Stop(ctx, id, action, request)
		},
		applyToSelected: func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error) {
			return s.Stop(ctx, action, request)
		},
		resultText: func(ag *api.Agent) string {
			switch {
			case ag.PendingStop != nil && ag.Status.Offline():
				return "is offline and will receive the request when it reconnects"
			case ag.PendingStop != nil && ag.Load != nil && ag.Load.Assigned > 0:
				return "will stop when its jobs finish; it has " + textutil.FormatCount(ag.Load.Assigned, "job") + " left"
			case ag.Status == job.AgentLeft:
				return "has stopped"
			}
			return "was asked to stop"
		},
	}
}

func newAgentLabelCmd(a *app) *cobra.Command {
	labels := make(map[string]*string)
	cmd := newAgentActionCmd(a, agentActionCmdSpec{
		use:       "label [ID...] KEY=VALUE... KEY-...",
		shortHelp: "Set or remove server labels on agents",
		longHelp: `Set or remove server labels on agents. KEY=VALUE sets a label, and KEY- removes it.

Server labels are stored in the cluster. They override the labels that an agent sets for
itself, and they are kept while the agent is offline. The agent needs a fixed ID.`,
		example: `  orrery agent label web-1 env=prod canary-
  orrery agent label --selector group=web tier=front`,
		applyToOne: func(ctx context.Context, id string) (*api.Agent, error) {
			return a.client.Agents.Label(ctx, id, labels)
		},
		applyToSelected: func(ctx context.Context, s *client.SelectedAgents) (*api.AgentActionResult, error) {
			return s.Label(ctx, labels)
		},
		resultText: func(ag *api.Agent) string { return "now has the labels " + labelsText(ag.AllLabels()) },
	})

	// The command's arguments mix agent IDs with label changes, but newAgentActionCmd treats every argument
	// as an ID. Move the changes into labels first, where a nil value removes the label.
	runAction := cmd.RunE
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
			return exit.Usagef("specify at least one label, such as env=prod to set a label or canary- to remove it")
		}
		return runAction(cmd, ids)
	}
	return cmd
}

func newAgentRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "rm ID...",
		Aliases: []string{"delete"},
		Short:   "Delete offline agents",
		Long: `Delete the records of offline agents, including their server labels and cordons.

An offline agent is deleted automatically after the agent_retention period, unless it
enrolled with a key file or an operator has configured it.`,
		Example: `  orrery agent rm web-1 web-2`,
		Args:    oneOrMore("agent IDs"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			return a.forEachAgent(args, func(id string) error {
				err := a.client.Agents.Delete(ctx, id)
				return a.confirmUnless(err, "agent %s deleted\n", id)
			})
		}),
	}
}
