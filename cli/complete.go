package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// completeTime bounds how long a shell waits for names.
const completeTime = 2 * time.Second

// names lists what an argument may be that begins like begun, with a description of each.
// It may list others too.
type names func(ctx context.Context, c *client.Client, begun string) ([]cobra.Completion, error)

// complete completes arguments with what a node knows, up to most of them on one command
// line; negative is no bound. When no node answers, nothing is completed.
func (a *app) complete(most int, list names) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if most >= 0 && len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx := cmd.Context()
		if ctx == nil {
			ctx = context.Background()
		}
		ctx, cancel := context.WithTimeout(ctx, completeTime)
		defer cancel()
		c, err := a.client()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		all, _ := list(ctx, c, begun) // half a list is better than none
		var fit []cobra.Completion
		for _, name := range all {
			if strings.HasPrefix(name, begun) {
				fit = append(fit, name)
			}
		}
		return fit, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
	}
}

// completions sets what is completed by what a node knows, for all commands below root.
func (a *app) completions(root *cobra.Command) {
	for path, of := range map[string]struct {
		most int
		list names
	}{
		"job show": {1, jobNames}, "job explain": {1, jobNames}, "job wait": {1, jobNames}, "job logs": {1, jobNames}, "job result": {1, jobNames}, "job watch": {1, jobNames}, "call": {1, typeNames},
		"job cancel":   {-1, jobsIn(job.Scheduled, job.Pending, job.Dispatched, job.Running)},
		"job retry":    {-1, jobsIn(job.Failed, job.TimedOut, job.Cancelled, job.Expired, job.Scheduled)},
		"job promote":  {-1, jobsIn(job.Scheduled)},
		"job signal":   {1, jobsIn(job.Scheduled, job.Pending, job.Dispatched, job.Running)},
		"job set":      {-1, jobsIn(job.Scheduled, job.Pending)},
		"job delete":   {-1, jobsIn(job.Completed, job.Failed, job.TimedOut, job.Cancelled, job.Expired)},
		"dead redrive": {-1, jobsIn(job.Failed, job.TimedOut)}, "dead purge": {-1, jobsIn(job.Failed, job.TimedOut)},
		"batch show": {1, batchNames()}, "batch wait": {1, batchNames(job.BatchOpen, job.BatchRunning, job.BatchCancelling)},
		"batch close": {-1, batchNames(job.BatchOpen)}, "batch cancel": {-1, batchNames(job.BatchOpen, job.BatchRunning)},
		"batch rm": {-1, batchNames(job.BatchSucceeded, job.BatchFailed, job.BatchCancelled)},
		"run show": {1, runNames()}, "run items": {1, runNames()}, "run rm": {-1, runNames(job.RunCompleted, job.RunFailed, job.RunCancelled, job.RunTimedOut)},
		"run retry":  {1, runNames(job.RunFailed, job.RunCancelled, job.RunTimedOut)},
		"run resume": {-1, runNames(job.RunPaused)}, "run pause": {-1, openRuns}, "run cancel": {-1, openRuns},
		"run watch": {1, openRuns}, "run explain": {1, runNames()}, "run signal": {1, openRuns}, "run approve": {1, openRuns}, "run reject": {1, openRuns},
		"workflow run": {1, workflowNames}, "workflow show": {1, workflowNames}, "workflow graph": {1, workflowNames}, "workflow versions": {1, workflowNames}, "workflow diff": {1, workflowNames}, "workflow rm": {-1, workflowNames},
		"job pause": {-1, jobsIn(job.Scheduled, job.Pending)}, "job resume": {-1, jobsIn(job.Scheduled)},
		"queue show": {1, queueNames}, "queue pause": {-1, queueNames}, "queue resume": {-1, queueNames}, "queue rm": {-1, queueNames}, "queue retention": {1, queueNames},
		"limit ls": {1, limitNames}, "limit show": {1, limitNames}, "limit set": {1, limitNames}, "limit rm": {-1, limitNames},
		"limit pause": {-1, limitNames}, "limit resume": {-1, limitNames},
		"namespace show": {1, namespaceNames}, "namespace retention": {1, namespaceNames}, "namespace rm": {-1, namespaceNames},
		"type show": {1, typeNames}, "type pause": {-1, typeNames}, "type resume": {-1, typeNames}, "type rm": {-1, typeNames},
		"operation show": {1, operationNames}, "operation cancel": {1, operationNames},
		"agents show": {1, agentNames}, "agents listen": {1, agentNames}, "agents send": {1, agentNames}, "agents history": {1, agentNames},
		"agents cordon": {-1, agentNames}, "agents uncordon": {-1, agentNames}, "agents label": {-1, agentNames},
		"agents drain": {-1, agentNames}, "agents restart": {-1, agentNames}, "agents shutdown": {-1, agentNames}, "agents rm": {-1, agentNames},
		"twin show": {1, agentNames}, "twin set": {1, agentNames}, "twin diff": {1, agentNames}, "twin rm": {-1, agentNames},
		"cluster remove": {1, nodeNames}, "cluster transfer": {1, nodeNames}, "cluster drain": {1, nodeNames},
		"schedule show": {1, scheduleNames}, "schedule edit": {1, scheduleNames}, "schedule next": {1, scheduleNames},
		"schedule ticks": {1, scheduleNames}, "schedule run": {1, scheduleNames}, "schedule backfill": {1, scheduleNames},
		"schedule pause": {-1, scheduleNames}, "schedule resume": {-1, scheduleNames}, "schedule rm": {-1, scheduleNames},
	} {
		commandAt(root, path).ValidArgsFunction = a.complete(of.most, of.list)
	}
	// Files follow, or a command.
	for path, list := range map[string]names{"batch add": batchNames(job.BatchOpen, job.BatchRunning), "job submit": typeNames} {
		first := a.complete(1, list)
		commandAt(root, path).ValidArgsFunction = func(cmd *cobra.Command, args []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return first(cmd, args, begun)
		}
	}
	flags := map[string]names{
		"queue": queueNames, "to-queue": queueNames, "schedule": scheduleNames, "agent": agentNames, "type": typeNames, "job-type": typeNames,
		"batch": batchNames(), "parent": batchNames(job.BatchOpen), "error-group": groupNames,
		"depends-on":   jobsIn(job.Scheduled, job.Pending, job.Dispatched, job.Running),
		"fairness-key": limitNames, "concurrency": limitNames, "rate": limitNames,
	}
	each(root, func(cmd *cobra.Command) {
		for flag, list := range flags {
			if f := cmd.Flags().Lookup(flag); f != nil && !slices.Contains([]string{"int", "N", "N/DURATION"}, f.Value.Type()) {
				_ = cmd.RegisterFlagCompletionFunc(flag, a.complete(-1, list)) // fails for one that has it
			}
		}
	})
	_ = root.RegisterFlagCompletionFunc("namespace", a.complete(-1, namespaceNames))
}

// each calls f for a command and all below it.
func each(cmd *cobra.Command, f func(*cobra.Command)) {
	f(cmd)
	for _, c := range cmd.Commands() {
		each(c, f)
	}
}

// mostNames bounds how many names are asked for, where there can be any number.
const mostNames = 200

func jobNames(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return jobsLike(ctx, c, client.Filter{})
}

// jobsIn lists the jobs in certain states: those with which a command can do something.
func jobsIn(states ...job.State) names {
	return func(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
		return jobsLike(ctx, c, client.Filter{States: states})
	}
}

func jobsLike(ctx context.Context, c *client.Client, f client.Filter) (list []cobra.Completion, err error) {
	for j, err := range c.List(ctx, client.ListOptions{Filter: f, Limit: mostNames, PageSize: mostNames}) {
		if err != nil {
			return list, err
		}
		list = append(list, cobra.CompletionWithDesc(j.ID.String(), j.Type+", "+j.State.String()))
	}
	return list, nil
}

// openRuns lists the runs that have not ended.
var openRuns = runNames(job.RunPending, job.RunRunning, job.RunPaused, job.RunStopping, job.RunCompensating, job.RunFinishing)

// runNames lists the runs in certain states.
func runNames(states ...job.RunState) names {
	return func(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
		for r, err := range c.Runs(ctx, client.RunListOptions{States: states, Limit: 50}) {
			if err != nil {
				return list, err
			}
			list = append(list, cobra.CompletionWithDesc(r.ID.String(), r.Workflow+", "+r.State.String()))
		}
		return list, nil
	}
}

func workflowNames(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	for w, err := range c.Workflows(ctx) {
		if err != nil {
			return list, err
		}
		list = append(list, cobra.CompletionWithDesc(w.Name, w.Description))
	}
	return list, nil
}

// batchNames lists the batches in certain states.
func batchNames(states ...job.BatchState) names {
	return func(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
		for b, err := range c.Batches(ctx, client.BatchListOptions{States: states, Limit: mostNames, PageSize: mostNames}) {
			if err != nil {
				return list, err
			}
			list = append(list, cobra.CompletionWithDesc(b.ID.String(), b.State.String()+" "+b.Description))
		}
		return list, nil
	}
}

func queueNames(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	queues, err := c.Queues(ctx)
	for i := range queues {
		list = append(list, queues[i].Name)
	}
	return list, err
}

// limitNames lists the keys that are declared, and those in use for which most jobs wait.
func limitNames(ctx context.Context, c *client.Client, begun string) (list []cobra.Completion, err error) {
	limits, _, err := c.Limits(ctx, begun)
	for i := range limits {
		list = append(list, cobra.CompletionWithDesc(limits[i].Key, limits[i].Summary()))
	}
	return list, err
}

func namespaceNames(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	all, err := c.Namespaces(ctx)
	for i := range all {
		list = append(list, cobra.CompletionWithDesc(all[i].Name, all[i].Description))
	}
	return list, err
}

// groupNames lists the groups of dead letters.
func groupNames(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	d, err := c.DeadLetters(ctx, client.DeadLetterOptions{Limit: 1})
	if err != nil {
		return nil, err
	}
	for _, g := range d.Groups {
		list = append(list, cobra.CompletionWithDesc(g.ErrorGroup, g.Type+", "+g.Message))
	}
	return list, nil
}

func agentNames(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	agents, err := c.Agents(ctx)
	for i := range agents {
		list = append(list, cobra.CompletionWithDesc(agents[i].ID, agents[i].Status.String()))
	}
	return list, err
}

func operationNames(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	all, err := c.Operations(ctx)
	for i := range all {
		list = append(list, cobra.CompletionWithDesc(all[i].ID.String(), all[i].Action.String()+", "+all[i].State.String()))
	}
	return list, err
}

func nodeNames(ctx context.Context, c *client.Client, _ string) (list []cobra.Completion, err error) {
	cl, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	for i := range cl.Servers {
		list = append(list, cobra.CompletionWithDesc(cl.Servers[i].ID, cl.Servers[i].Address))
	}
	return list, nil
}

func scheduleNames(ctx context.Context, c *client.Client, begun string) (list []cobra.Completion, err error) {
	for s, err := range c.Schedules(ctx, client.ScheduleOptions{Prefix: begun, Limit: mostNames, PageSize: mostNames}) {
		if err != nil {
			return list, err
		}
		list = append(list, cobra.CompletionWithDesc(s.Name, s.Summary))
	}
	return list, nil
}
