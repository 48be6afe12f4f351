package cli

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// completionTimeout limits how long shell completion waits for a node.
const completionTimeout = 2 * time.Second

// completer lists shell completion candidates for an argument that starts with prefix. A completer
// may ignore prefix, because completionFunc discards the candidates that do not match.
type completer func(ctx context.Context, c *client.Client, prefix string) ([]cobra.Completion, error)

// completionFunc returns a function that completes arguments with names fetched from a node. Only
// the first maxArgs arguments are completed. If maxArgs is negative, there is no limit. If no node
// responds, the function offers no candidates.
func (a *app) completionFunc(maxArgs int, list completer) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if maxArgs >= 0 && len(args) >= maxArgs {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx := cmd.Context()
		if ctx == nil {
			ctx = context.Background()
		}
		ctx, cancel := context.WithTimeout(ctx, completionTimeout)
		defer cancel()
		if a.applyContext(cmd) != nil { // cobra does not run PersistentPreRunE for the command that it completes
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		c, err := a.newClient()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		all, _ := list(ctx, c, prefix) // on error, offer the candidates received so far
		var matches []cobra.Completion
		for _, name := range all {
			if strings.HasPrefix(name, prefix) {
				matches = append(matches, name)
			}
		}
		return matches, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
	}
}

// registerCompletions registers the argument and flag completions that query a node, for all
// commands under root.
func (a *app) registerCompletions(root *cobra.Command) {
	for path, of := range map[string]struct {
		most int
		list completer
	}{
		"job show": {1, completeJobs()}, "job explain": {1, completeJobs()}, "job wait": {1, completeJobs()}, "job logs": {1, completeJobs()}, "job result": {1, completeJobs()}, "job watch": {1, completeJobs()}, "call": {1, completeTypes},
		"job cancel":   {-1, completeJobs(job.Scheduled, job.Pending, job.Dispatched, job.Running)},
		"job retry":    {-1, completeJobs(job.Failed, job.TimedOut, job.Cancelled, job.Expired, job.Scheduled)},
		"job promote":  {-1, completeJobs(job.Scheduled)},
		"job signal":   {1, completeJobs(job.Scheduled, job.Pending, job.Dispatched, job.Running)},
		"job set":      {-1, completeJobs(job.Scheduled, job.Pending)},
		"job delete":   {-1, completeJobs(job.Completed, job.Failed, job.TimedOut, job.Cancelled, job.Expired)},
		"dead redrive": {-1, completeJobs(job.Failed, job.TimedOut)}, "dead purge": {-1, completeJobs(job.Failed, job.TimedOut)},
		"batch show": {1, completeBatches()}, "batch wait": {1, completeBatches(job.BatchOpen, job.BatchRunning, job.BatchCancelling)},
		"batch close": {-1, completeBatches(job.BatchOpen)}, "batch cancel": {-1, completeBatches(job.BatchOpen, job.BatchRunning)},
		"batch rm": {-1, completeBatches(job.BatchSucceeded, job.BatchFailed, job.BatchCancelled)},
		"run show": {1, completeRuns()}, "run items": {1, completeRuns()}, "run rm": {-1, completeRuns(job.RunCompleted, job.RunFailed, job.RunCancelled, job.RunTimedOut)},
		"run retry":  {1, completeRuns(job.RunFailed, job.RunCancelled, job.RunTimedOut)},
		"run resume": {-1, completeRuns(job.RunPaused)}, "run pause": {-1, completeOpenRuns}, "run cancel": {-1, completeOpenRuns}, "run terminate": {-1, completeOpenRuns},
		"run watch": {1, completeOpenRuns}, "run explain": {1, completeRuns()}, "run signal": {1, completeOpenRuns}, "run approve": {1, completeOpenRuns}, "run reject": {1, completeOpenRuns},
		"rollout watch": {1, completeRollouts}, "rollout pause": {-1, completeRollouts}, "rollout resume": {-1, completeRollouts},
		"rollout abort": {-1, completeRollouts}, "rollout rollback": {1, completeRollouts}, "rollout retry": {1, completeRollouts},
		"workflow run": {1, completeWorkflows}, "workflow show": {1, completeWorkflows}, "workflow graph": {1, completeWorkflows}, "workflow versions": {1, completeWorkflows}, "workflow diff": {1, completeWorkflows}, "workflow rm": {-1, completeWorkflows},
		"job pause": {-1, completeJobs(job.Scheduled, job.Pending)}, "job resume": {-1, completeJobs(job.Scheduled)},
		"queue show": {1, completeQueues}, "queue pause": {-1, completeQueues}, "queue resume": {-1, completeQueues}, "queue rm": {-1, completeQueues}, "queue retention": {1, completeQueues},
		"channel set": {1, completeChannels}, "channel show": {1, completeChannels}, "channel test": {1, completeChannels}, "channel rm": {-1, completeChannels},
		"limit ls": {1, completeLimits}, "limit show": {1, completeLimits}, "limit set": {1, completeLimits}, "limit rm": {-1, completeLimits},
		"limit pause": {-1, completeLimits}, "limit resume": {-1, completeLimits},
		"namespace show": {1, completeNamespaces}, "namespace retention": {1, completeNamespaces}, "namespace rm": {-1, completeNamespaces},
		"namespace quota": {1, completeNamespaces}, "secret set": {1, completeSecrets}, "secret rm": {-1, completeSecrets},
		"identity show": {1, completeIdentities}, "identity grant": {1, completeIdentities}, "identity revoke": {1, completeIdentities},
		"identity rm": {-1, completeIdentities}, "token create": {1, completeIdentities}, "token revoke": {-1, completeTokens},
		"agents enrollment approve": {-1, completeEnrollments}, "agents enrollment revoke": {-1, completeEnrollments},
		"agents enrollment rm": {-1, completeEnrollments}, "agents join-token revoke": {-1, completeJoinTokens},
		"auth can-i": {1, completePermissions}, "context use": {1, a.completeContexts}, "context rm": {1, a.completeContexts},
		"type show": {1, completeTypes}, "type pause": {-1, completeTypes}, "type resume": {-1, completeTypes}, "type rm": {-1, completeTypes},
		"artifact download": {1, completeArtifacts}, "artifact show": {1, completeArtifacts}, "artifact rm": {-1, completeArtifacts},
		"operation show": {1, completeOperations}, "operation cancel": {1, completeOperations},
		"alert set": {1, completeAlerts}, "alert show": {1, completeAlerts}, "alert deliveries": {1, completeAlerts}, "alert rm": {-1, completeAlerts},
		"agents show": {1, completeAgents}, "agents listen": {1, completeAgents}, "agents send": {1, completeAgents}, "agents history": {1, completeAgents},
		"agents cordon": {-1, completeAgents}, "agents uncordon": {-1, completeAgents}, "agents label": {-1, completeAgents},
		"agents drain": {-1, completeAgents}, "agents restart": {-1, completeAgents}, "agents shutdown": {-1, completeAgents}, "agents rm": {-1, completeAgents},
		"twin show": {1, completeAgents}, "twin set": {1, completeAgents}, "twin diff": {1, completeAgents}, "twin rm": {-1, completeAgents},
		"cluster remove": {1, completeNodes}, "cluster transfer": {1, completeNodes}, "cluster drain": {1, completeNodes},
		"schedule show": {1, completeSchedules}, "schedule edit": {1, completeSchedules}, "schedule next": {1, completeSchedules},
		"schedule ticks": {1, completeSchedules}, "schedule run": {1, completeSchedules}, "schedule backfill": {1, completeSchedules},
		"schedule pause": {-1, completeSchedules}, "schedule resume": {-1, completeSchedules}, "schedule rm": {-1, completeSchedules},
	} {
		mustFindCommand(root, path).ValidArgsFunction = a.completionFunc(of.most, of.list)
	}
	// For these commands, only the first argument is completed by querying the node. The remaining
	// arguments are files or a command to run.
	for path, list := range map[string]completer{"batch add": completeBatches(job.BatchOpen, job.BatchRunning), "job submit": completeTypes} {
		first := a.completionFunc(1, list)
		mustFindCommand(root, path).ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return first(cmd, args, prefix)
		}
	}
	flags := map[string]completer{
		"queue": completeQueues, "to-queue": completeQueues, "schedule": completeSchedules, "agent": completeAgents, "type": completeTypes, "job-type": completeTypes,
		"batch": completeBatches(), "parent": completeBatches(job.BatchOpen), "error-group": completeErrorGroups,
		"depends-on":   completeJobs(job.Scheduled, job.Pending, job.Dispatched, job.Running),
		"fairness-key": completeLimits, "concurrency": completeLimits, "rate": completeLimits, "channel": completeChannels,
	}
	walkCommands(root, func(cmd *cobra.Command) {
		for flag, list := range flags {
			if f := cmd.Flags().Lookup(flag); f != nil && !slices.Contains([]string{"int", "N", "N/DURATION"}, f.Value.Type()) {
				_ = cmd.RegisterFlagCompletionFunc(flag, a.completionFunc(-1, list)) // this fails only if the flag already has a completion function, which should then be kept
			}
		}
	})
	_ = root.RegisterFlagCompletionFunc("namespace", a.completionFunc(-1, completeNamespaces))
}

// walkCommands calls f for cmd and all of its descendants.
func walkCommands(cmd *cobra.Command, f func(*cobra.Command)) {
	f(cmd)
	for _, c := range cmd.Commands() {
		walkCommands(c, f)
	}
}

// maxCompletions is the maximum number of candidates to request from a node. It applies to lists
// that can be arbitrarily long, such as the list of jobs.
const maxCompletions = 200

// completeJobs lists the jobs in the given states, or in any state if none are given.
func completeJobs(states ...job.State) completer {
	return func(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
		opts := client.ListOptions{Filter: client.Filter{States: states}, Limit: maxCompletions, PageSize: maxCompletions}
		return collectCompletions(c.List(ctx, opts), func(j *job.Job) cobra.Completion {
			return cobra.CompletionWithDesc(j.ID.String(), j.Type+", "+j.State.String())
		})
	}
}

func completeRollouts(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(c.Runs(ctx, client.RunListOptions{Tags: []string{api.RolloutTag}, Limit: 50}), func(r *api.Run) cobra.Completion {
		_, work := describeRollout(r)
		return cobra.CompletionWithDesc(r.ID.String(), work+", "+r.State.String())
	})
}

// completeOpenRuns lists unfinished runs.
var completeOpenRuns = completeRuns(job.RunPending, job.RunRunning, job.RunPaused, job.RunStopping, job.RunCompensating, job.RunFinishing)

// completeRuns lists the runs in the given states, or in any state if none are given.
func completeRuns(states ...job.RunState) completer {
	return func(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
		return collectCompletions(c.Runs(ctx, client.RunListOptions{States: states, Limit: 50}), func(r *api.Run) cobra.Completion {
			return cobra.CompletionWithDesc(r.ID.String(), workflowLabel(r)+", "+r.State.String())
		})
	}
}

func completeArtifacts(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(c.Artifacts(ctx, 50), func(a api.Artifact) cobra.Completion { return a.Digest })
}

func completeWorkflows(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(c.Workflows(ctx), func(w *api.Workflow) cobra.Completion {
		return cobra.CompletionWithDesc(w.Name, w.Description)
	})
}

// completeBatches lists the batches in the given states, or in any state if none are given.
func completeBatches(states ...job.BatchState) completer {
	return func(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
		opts := client.BatchListOptions{States: states, Limit: maxCompletions, PageSize: maxCompletions}
		return collectCompletions(c.Batches(ctx, opts), func(b *api.Batch) cobra.Completion {
			return cobra.CompletionWithDesc(b.ID.String(), b.State.String()+" "+b.Description)
		})
	}
}

func completeQueues(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	queues, err := c.Queues(ctx)
	for i := range queues {
		list = append(list, queues[i].Name)
	}
	return list, err
}

// completeLimits lists the keys of the declared limits. It also lists the undeclared keys that have
// the most waiting jobs.
func completeLimits(ctx context.Context, c *client.Client, prefix string) (list []cobra.Completion, err error) {
	limits, _, err := c.Limits(ctx, prefix)
	for i := range limits {
		list = append(list, cobra.CompletionWithDesc(limits[i].Key, limits[i].Summary()))
	}
	return list, err
}

func completeNamespaces(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	all, err := c.Namespaces(ctx)
	for i := range all {
		list = append(list, cobra.CompletionWithDesc(all[i].Name, all[i].Description))
	}
	return list, err
}

// completeErrorGroups lists the error groups in the dead-letter queue.
func completeErrorGroups(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	d, err := c.DeadLetters(ctx, client.DeadLetterOptions{Limit: 1})
	if err != nil {
		return nil, err
	}
	for _, g := range d.Groups {
		list = append(list, cobra.CompletionWithDesc(g.ErrorGroup, g.Type+", "+g.Message))
	}
	return list, nil
}

func completeAgents(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	agents, err := c.Agents(ctx)
	for i := range agents {
		list = append(list, cobra.CompletionWithDesc(agents[i].ID, agents[i].Status.String()))
	}
	return list, err
}

func completeOperations(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	all, err := c.Operations(ctx)
	for i := range all {
		list = append(list, cobra.CompletionWithDesc(all[i].ID.String(), all[i].Action.String()+", "+all[i].State.String()))
	}
	return list, err
}

func completeNodes(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	cl, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	for i := range cl.Servers {
		list = append(list, cobra.CompletionWithDesc(cl.Servers[i].ID, cl.Servers[i].Address))
	}
	return list, nil
}

func completeSchedules(ctx context.Context, c *client.Client, prefix string) ([]cobra.Completion, error) {
	opts := client.ScheduleOptions{Prefix: prefix, Limit: maxCompletions, PageSize: maxCompletions}
	return collectCompletions(c.Schedules(ctx, opts), func(s *api.Schedule) cobra.Completion {
		return cobra.CompletionWithDesc(s.Name, s.Summary)
	})
}

// completeTypes lists the registered job types, plus any other job types that agents handle.
func completeTypes(ctx context.Context, c *client.Client, prefix string) (list []cobra.Completion, err error) {
	seen := map[string]bool{}
	add := func(name string) {
		if !seen[name] {
			seen[name] = true
			list = append(list, name)
		}
	}
	for t, err := range c.Types(ctx, client.TypeOptions{Prefix: prefix, Limit: maxCompletions, PageSize: maxCompletions}) {
		if err != nil {
			return list, err
		}
		add(t.Name)
	}
	agents, err := c.Agents(ctx)
	for i := range agents {
		for _, x := range agents[i].Capabilities {
			add(x.Type)
		}
	}
	return list, err
}

// collectCompletions returns one completion for each item in seq. If seq yields an error, it
// returns the error together with the completions for the earlier items.
func collectCompletions[T any](seq iter.Seq2[T, error], describe func(T) cobra.Completion) ([]cobra.Completion, error) {
	items, err := collectItems(seq)
	list := make([]cobra.Completion, len(items))
	for i, item := range items {
		list[i] = describe(item)
	}
	return list, err
}

func stateNames[S fmt.Stringer](states []S) []string {
	words := make([]string, len(states))
	for i, s := range states {
		words[i] = s.String()
	}
	return words
}
