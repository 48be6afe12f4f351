package cli

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// completionTimeout limits how long shell completion waits for a node.
const completionTimeout = 2 * time.Second

// completer lists shell completion candidates for an argument that starts with prefix. A completer
// may ignore prefix, because completionFunc discards the candidates that do not match.
type completer func(ctx context.Context, c *client.Client, prefix string) ([]cobra.Completion, error)

// completionFunc returns a function that completes arguments with names fetched from a node. If no node
// responds, the function offers no candidates.
func (a *app) completionFunc(list completer) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()

		if a.applyContext(cmd) != nil { // cobra does not run PersistentPreRunE for the command that it completes
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		c, err := a.newClient()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}

		candidates, _ := list(ctx, c, prefix) // on error, offer the candidates received so far
		matches := slices.DeleteFunc(candidates, func(name string) bool { return !strings.HasPrefix(name, prefix) })
		return matches, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
	}
}

// registerCompletions registers the argument and flag completions that query a node, for all
// commands under root.
func (a *app) registerCompletions(root *cobra.Command) {
	completers := a.argumentCompleters()
	// Each of these flags takes the same values as the argument of a command or group.
	commandOfFlag := map[string]string{
		"queue":           "queue",
		"to-queue":        "queue",
		"schedule":        "schedule",
		"agent":           "agent",
		"type":            "type",
		"job-type":        "type",
		"batch":           "batch",
		"parent":          "batch close",
		"depends-on":      "job cancel",
		"workflow":        "workflow",
		"health-workflow": "workflow",
		"fairness-key":    "limit",
		"concurrency":     "limit",
		"rate":            "limit",
		"channel":         "channel",
		"namespace":       "namespace",
	}

	walkCommands(root, func(cmd *cobra.Command) {
		a.registerArgumentCompletion(cmd, completers)

		// Skip numeric flags that merely share a name with one in the table, such as --batch in "orrery bench".
		// Registration fails if the command lacks the flag, or if the flag has its own completion. Both are fine.
		numericTypes := []string{"int", "float64", "N", "N/DURATION"}
		for flag, command := range commandOfFlag {
			if f := cmd.Flag(flag); f != nil && !slices.Contains(numericTypes, f.Value.Type()) {
				_ = cmd.RegisterFlagCompletionFunc(flag, a.completionFunc(completers[command]))
			}
		}
		_ = cmd.RegisterFlagCompletionFunc("error-group", a.completionFunc(completeErrorGroups))
	})
}

// registerArgumentCompletion makes cmd complete its arguments with its entry in completers, or else with the
// entry of its group. It does nothing if cmd takes no arguments or already has its own completion.
func (a *app) registerArgumentCompletion(cmd *cobra.Command, completers map[string]completer) {
	path := strings.Fields(cmd.CommandPath())[1:] // without "orrery"
	list, ok := completers[strings.Join(path, " ")]
	if !ok && len(path) > 1 {
		list = completers[strings.Join(path[:len(path)-1], " ")]
	}

	// A usage line is the command's name followed by its arguments, as in "submit TYPE [flags] [-- ARGV...]".
	usage := strings.Fields(cmd.Use)
	takesArguments := len(usage) > 1
	if list != nil && takesArguments && cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = a.argumentCompletionFunc(usage[1:], list)
	}
}

// walkCommands calls visit for cmd and all of its descendants.
func walkCommands(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, c := range cmd.Commands() {
		walkCommands(c, visit)
	}
}

// maxCompletions is the maximum number of candidates to request from a node. It applies to lists
// that can be arbitrarily long, such as the list of jobs.
const maxCompletions = 200

// completeJobs lists the jobs in the given states, or in any state if none are given.
func completeJobs(states ...job.State) completer {
	return func(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
		opts := client.ListOptions{
			Filter:   client.Filter{States: states},
			Limit:    maxCompletions,
			PageSize: maxCompletions,
		}
		return collectCompletions(c.Jobs.List(ctx, opts), func(j *job.Job) cobra.Completion {
			return cobra.CompletionWithDesc(j.ID.String(), j.Title()+", "+j.StateLabel())
		})
	}
}

// completeRuns lists the latest runs that have the given tags.
func completeRuns(tags ...string) completer {
	return func(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
		return collectCompletions(c.Runs.List(ctx, client.RunListOptions{Tags: tags, Limit: 50}), func(r *api.Run) cobra.Completion {
			return cobra.CompletionWithDesc(r.ID.String(), r.Title+", "+runStateText(r))
		})
	}
}

// completeBatches lists the batches in the given states, or in any state if none are given.
func completeBatches(states ...job.BatchState) completer {
	return func(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
		opts := client.BatchListOptions{States: states, Limit: maxCompletions, PageSize: maxCompletions}
		return collectCompletions(c.Batches.List(ctx, opts), func(b *api.Batch) cobra.Completion {
			return cobra.CompletionWithDesc(b.ID.String(), b.State.String()+" "+b.Description)
		})
	}
}

// completeLimits lists the keys of the declared limits. It also lists the undeclared keys that have
// the most waiting jobs.
func completeLimits(ctx context.Context, c *client.Client, prefix string) (candidates []cobra.Completion, err error) {
	limits, _, err := c.Limits.List(ctx, prefix)
	for i := range limits {
		candidates = append(candidates, cobra.CompletionWithDesc(limits[i].Key, limits[i].Summary()))
	}
	return candidates, err
}

// completeErrorGroups lists the error groups in the dead-letter queue.
func completeErrorGroups(ctx context.Context, c *client.Client, _ string) (candidates []cobra.Completion, err error) {
	// The limit applies only to the individual jobs in the summary, which are not needed here.
	summary, err := c.DeadLetters.Summary(ctx, client.DeadLetterOptions{Limit: 1})
	if err != nil {
		return nil, err
	}
	for _, g := range summary.Groups {
		candidates = append(candidates, cobra.CompletionWithDesc(g.ErrorGroup, g.Type+", "+g.Message))
	}
	return candidates, nil
}

func completeNodes(ctx context.Context, c *client.Client, _ string) (candidates []cobra.Completion, err error) {
	cluster, err := c.Cluster.Get(ctx)
	if err != nil {
		return nil, err
	}
	for _, server := range cluster.Servers {
		candidates = append(candidates, cobra.CompletionWithDesc(server.ID, server.Address))
	}
	return candidates, nil
}

func completeSchedules(ctx context.Context, c *client.Client, prefix string) ([]cobra.Completion, error) {
	opts := client.ScheduleOptions{Prefix: prefix, Limit: maxCompletions, PageSize: maxCompletions}
	return collectCompletions(c.Schedules.List(ctx, opts), func(s *api.Schedule) cobra.Completion {
		return cobra.CompletionWithDesc(s.Name, s.Summary)
	})
}

// completeTypes lists the registered job types, plus any other job types that agents handle.
func completeTypes(ctx context.Context, c *client.Client, prefix string) ([]cobra.Completion, error) {
	types := c.Types.List(ctx, client.TypeOptions{Prefix: prefix, Limit: maxCompletions, PageSize: maxCompletions})
	names, typesErr := collectCompletions(types, func(t *api.JobType) string { return t.Name })

	agents, err := c.Agents.List(ctx)
	for i := range agents {
		for _, capability := range agents[i].Capabilities {
			if !job.IsTypePattern(capability.Type) {
				names = append(names, capability.Type)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), cmp.Or(typesErr, err)
}

// collectCompletions returns one completion for each item in seq. If seq yields an error, it
// returns the error together with the completions for the earlier items.
func collectCompletions[T any](seq iter.Seq2[T, error], describe func(T) cobra.Completion) ([]cobra.Completion, error) {
	items, err := collectItems(seq)
	return sliceutil.Map(items, describe), err
}

// argumentCompletionFunc completes a command's first argument with list, or all of its arguments if they
// have a form such as "ID...". usage holds the words that follow the command's name in its usage line.
// For later arguments, the shell completes file names if the usage has a FILE or a command after "--".
func (a *app) argumentCompletionFunc(usage []string, list completer) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		switch {
		case len(args) == 0, strings.Contains(usage[0], "..."): // the first argument, or a repetition of it
			return a.completionFunc(list)(cmd, args, prefix)
		case slices.Contains(usage, "FILE"), slices.Contains(usage, "[--"): // "[--" is the first word of "[-- ARGV...]"
			return nil, cobra.ShellCompDirectiveDefault
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}

// argumentCompleters returns the completers by command path. A command without an entry uses that of
// its group. A nil entry leaves the completion to the shell.
func (a *app) argumentCompleters() map[string]completer {
	agents := completeAll(fromSlice((*client.AgentsService).List), func(x api.Agent) string {
		return cobra.CompletionWithDesc(x.ID, x.Status.String())
	})
	identities := completeAll((*client.IdentitiesService).List, func(x *job.Identity) string { return x.Name })

	return map[string]completer{
		"job":         completeJobs(),
		"job release": completeJobs(job.Scheduled, job.Running),
		"job cancel":  completeJobs(job.Scheduled, job.Pending, job.Dispatched, job.Running),
		"job retry":   completeJobs(job.Failed, job.TimedOut, job.Cancelled, job.Expired, job.Scheduled),
		"dead":        completeJobs(job.Failed, job.TimedOut),

		"type":       completeTypes,
		"job submit": completeTypes,
		"call":       completeTypes,

		"batch":        completeBatches(),
		"batch close":  completeBatches(job.BatchOpen),
		"batch create": nil,

		"run":           completeRuns(),
		"rollout":       completeRuns(api.RolloutTag),
		"rollout start": nil,

		"agent":        agents,
		"twin":         agents,
		"identity":     identities,
		"token create": identities,
		"token revoke": completeTokens,

		"cluster":      completeNodes,
		"cluster ca":   nil,
		"cluster join": nil,

		"artifact":          completeArtifacts,
		"artifact upload":   nil,
		"schedule":          completeSchedules,
		"limit":             completeLimits,
		"auth":              completePermissions,
		"context":           a.completeContexts,
		"workflow validate": nil,
		"namespace create":  nil,

		"workflow": completeAll((*client.WorkflowsService).List, func(x *api.Workflow) string {
			return cobra.CompletionWithDesc(x.Name, x.Description)
		}),
		"namespace": completeAll(fromSlice((*client.NamespacesService).List), func(x api.Namespace) string {
			return cobra.CompletionWithDesc(x.Name, x.Description)
		}),
		"operation": completeAll(fromSlice((*client.OperationsService).List), func(x api.Operation) string {
			return cobra.CompletionWithDesc(x.ID.String(), x.State.String())
		}),
		"queue":   completeAll(fromSlice((*client.QueuesService).List), func(x api.Queue) string { return x.Name }),
		"channel": completeAll(fromSlice((*client.ChannelsService).List), func(x *job.Channel) string { return x.Name }),
		"alert":   completeAll(fromSlice((*client.AlertsService).List), func(x *api.Alert) string { return x.Name }),
		"secret":  completeAll(fromSlice((*client.SecretsService).List), func(x *job.Secret) string { return x.Name }),

		"agent enrollment": completeAll((*client.EnrollmentsService).List, func(x *job.Enrollment) string { return x.Agent }),
		"agent join-token": completeAll((*client.JoinTokensService).List, func(x *job.JoinToken) string { return x.ID }),
	}
}

// completeAll returns a completer that offers every resource of one kind, and uses describe to turn each into
// a candidate. The client does not exist yet when completers are registered, so list is a method expression
// such as (*client.WorkflowsService).List, and serviceOf finds its receiver later. If the method returns a
// slice instead of an iterator, wrap it in fromSlice.
func completeAll[S, T any](list lister[S, T], describe func(T) cobra.Completion) completer {
	return func(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
		return collectCompletions(list(serviceOf[S](c), ctx), describe)
	}
}

func completeArtifacts(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(c.Artifacts.List(ctx, 50), func(a api.Artifact) string { return a.Digest })
}

func completeTokens(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(c.Tokens.List(ctx, ""), func(x *job.Token) string {
		return cobra.CompletionWithDesc(x.ID, x.Identity)
	})
}

func completePermissions(context.Context, *client.Client, string) ([]cobra.Completion, error) {
	return collectCompletions(output.SliceSeq(access.Permissions(), nil), access.Permission.String)
}

func (a *app) completeContexts(context.Context, *client.Client, string) ([]cobra.Completion, error) {
	saved, err := a.loadContexts()
	return slices.Sorted(maps.Keys(saved.Contexts)), err
}
