package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newTypeCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "type",
		Aliases: []string{"types"},
		Short:   "Define, pause and resume job types",
		Long: `Define, pause and resume job types. A job type definition can set a payload schema, default
values for its jobs, error rules and a circuit breaker.

Definitions are optional: you can submit jobs of any type without defining it.`,
	}, newTypeLsCmd(a),
		&cobra.Command{
			Use:     "show NAME",
			Short:   "Show the definition of a job type and the options of its task",
			Example: `  orrery type show email.send`,
			Args:    oneArg("a job type"),
			RunE:    runEShowByName(a, (*client.TypesService).Get, a.showType),
		},
		newKindApplyCmd(a, "type"), newTypePauseCmd(a),
		&cobra.Command{
			Use:   "resume NAME...",
			Short: "Resume dispatching jobs of a type",
			Args:  oneOrMore("job types"),
			RunE: a.withEachName(func(ctx context.Context, name string) error {
				t, err := a.client.Types.Resume(ctx, name)
				if err == nil && t.CircuitOpenedAt != 0 {
					return a.confirmUnless(nil, "type %s is not paused, but its circuit stays open until a probe succeeds or you turn circuit_breaker off\n", name)
				}
				return a.confirmUnless(err, "type %s resumed\n", name)
			}),
		},
		&cobra.Command{
			Use:   "rm NAME...",
			Short: "Delete job type definitions but keep their jobs",
			Long: `Delete job type definitions but keep their jobs. For a type without a definition, delete the
options that agents have declared for its task. Connected agents declare them again.`,
			Args: oneOrMore("job types"),
			RunE: runEForEachName(a, "definition of type %s deleted\n", func(c *client.Client, ctx context.Context, name string) error {
				return c.Types.Delete(ctx, name, client.Precondition{})
			}),
		},
	)
}

func newTypeLsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List defined job types and the agents' tasks",
		Args:  noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			return output.ListFormat[*api.JobType]{
				Header: []string{"TYPE", "AGENTS", "SCHEMA", "DEFAULTS", "ERROR RULES", "PAUSED", "CIRCUIT", "DESCRIPTION"},
				RowCells: func(t *api.JobType) []any {
					schema := ""
					if len(t.Schema) > 0 {
						schema = "yes"
					}
					return []any{
						t.Name, t.Agents, schema, typeDefaultsText(t.Defaults), output.NumberOrEmpty(len(t.ErrorRules)),
						typePauseText(t, time.Now()), circuitText(t, time.Now()), t.Description,
					}
				},
				EmptyMessage: "no job types are defined; define them with",
				EmptyCommand: "type apply -f FILE",
			}.Print(a.out, a.client.Types.List(ctx, client.TypeOptions{}))
		}),
	}
}

func typePauseText(t *api.JobType, now time.Time) string {
	if !t.Paused {
		return ""
	}
	return pauseText(t.PausedAt, t.PausedBy, t.PausedUntil, t.PauseReason, now)
}

func circuitText(t *api.JobType, now time.Time) string {
	switch {
	case t.CircuitOpenedAt != 0:
		return "open since " + output.FormatTimestampWithAge(t.CircuitOpenedAt, now)
	case t.CircuitBreaker:
		return "closed"
	}
	return ""
}

// typeDefaultsText formats a job type's defaults as name=value pairs. It omits defaults that are
// not set.
func typeDefaultsText(defaults *job.Defaults) string {
	if defaults == nil {
		return ""
	}

	var parts []string
	add := func(name string, isSet bool, value any) {
		if isSet {
			parts = append(parts, fmt.Sprintf("%s=%v", name, value))
		}
	}

	add("queue", defaults.Queue != "", defaults.Queue)
	if defaults.Priority != nil {
		add("priority", true, *defaults.Priority)
	}
	add("max_attempts", defaults.MaxAttempts != 0, defaults.MaxAttempts)
	if defaults.Retry != nil {
		add("retry", true, defaults.Retry.Backoff)
		add("retry.on", len(defaults.Retry.On) > 0, strings.Join(defaults.Retry.On, ","))
		add("retry.except", len(defaults.Retry.Except) > 0, strings.Join(defaults.Retry.Except, ","))
	}
	add("timeout", defaults.Timeout != 0, defaults.Timeout)
	add("lease", defaults.Lease != 0, defaults.Lease)
	add("tags", len(defaults.Tags) > 0, strings.Join(defaults.Tags, ","))
	for _, c := range defaults.Concurrency {
		add("concurrency", true, cmp.Or(c.Key, c.KeyFrom))
	}
	for _, r := range defaults.Rate {
		add("rate", true, cmp.Or(r.Key, r.KeyFrom))
	}
	add("requires", defaults.Requires != "", defaults.Requires)
	add("placement", defaults.Placement != "", defaults.Placement)
	add("resources", len(defaults.Resources) > 0, defaults.Resources)
	add("on_failure", defaults.OnFailure != "", defaults.OnFailure)
	fairnessKey := cmp.Or(defaults.FairnessKey, defaults.FairnessKeyFrom)
	add("fairness_key", fairnessKey != "", fairnessKey)
	orderingKey := cmp.Or(defaults.OrderingKey, defaults.OrderingKeyFrom)
	add("ordering_key", orderingKey != "", orderingKey)

	return strings.Join(parts, " ")
}

func (a *app) showType(jobType *api.JobType, now time.Time) error {
	err := a.out.PrintFields(
		"type", jobType.Name,
		"description", jobType.Description,
		"paused", typePauseText(jobType, now),
		"circuit", circuitText(jobType, now),
		"defaults", typeDefaultsText(jobType.Defaults),
		"retention", retentionText(jobType.Retention),
		"agents", jobType.Agents,
		"updated", output.FormatTimestampWithAge(jobType.UpdatedAt, now),
		"updated by", jobType.UpdatedBy,
		"revision", output.NumberOrEmpty(jobType.Rev),
	)
	if err != nil {
		return err
	}

	var rules []string
	for _, rule := range jobType.ErrorRules {
		text := rule.Match + ": " + rule.Action.String()
		if rule.Delay != 0 {
			text += " after " + rule.Delay.String()
		}
		rules = append(rules, text)
	}

	a.showEffectiveOptions(jobType.EffectiveOptions)
	a.out.PrintSection("error rules", strings.Join(rules, "\n"))
	a.out.PrintSection("schema", output.IndentJSON(jobType.Schema))
	return nil
}

// showEffectiveOptions prints the options of the queues whose agents declare any. The others have only the defaults.
func (a *app) showEffectiveOptions(groups []api.QueueOptions) {
	sources := map[string]string{api.SourceType: "default of the type", api.SourceTask: "declared by the task"}
	for _, group := range groups {
		if len(group.Queues) == 0 {
			continue
		}

		var lines []string
		for _, option := range group.Options {
			lines = append(lines, fmt.Sprintf("%s: %s (%s)", option.Name, option.Value, sources[option.Source]))
		}
		a.out.PrintSection("options of jobs submitted to "+strings.Join(group.Queues, ", "), strings.Join(lines, "\n"))
	}
}

func newTypePauseCmd(a *app) *cobra.Command {
	var f pauseFlags
	cmd := &cobra.Command{
		Use:     "pause NAME...",
		Short:   "Stop dispatching jobs of a type; running jobs continue",
		Example: `  orrery type pause email.send --reason "wrong template" --for 2h`,
		Args:    oneOrMore("job types"),
	}
	cmd.RunE = a.withEachKnownName(cmd, a.requireType, func(ctx context.Context, name string) error {
		t, err := a.client.Types.Pause(ctx, name, f.reason, f.until)
		if err == nil {
			a.out.PrintfUnlessJSON("type %s is paused%s\n", name, untilSuffix(t.PausedUntil))
		}
		return err
	})

	f.register(cmd, "type")
	return cmd
}

// requireType returns an *exit.Error unless a job type has a definition, a job, a schedule, or a handler with its exact name.
func (a *app) requireType(ctx context.Context, name string) error {
	if _, err := a.client.Types.Get(ctx, name); !errors.Is(err, job.ErrTypeNotFound) {
		return err
	}

	agents, _ := a.client.Agents.List(ctx) // a narrowed role cannot list them
	for i := range agents {
		if slices.ContainsFunc(agents[i].Capabilities, func(c job.Capability) bool { return c.Type == name }) {
			return nil
		}
	}

	for _, err := range a.client.Jobs.List(ctx, client.ListOptions{Filter: client.Filter{Types: []string{name}}, Limit: 1}) {
		return err
	}
	if a.hasSchedule(ctx, client.ScheduleOptions{Types: []string{name}}) {
		return nil
	}
	return exit.Failuref("", "type %s has no definition, handler or job", name)
}
