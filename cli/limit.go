package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newLimitCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "limit",
		Aliases: []string{"limits"},
		Short:   "Manage concurrency limits, rate limits and tenant weights",
		Long: `Manage concurrency limits, rate limits and tenant weights.

Jobs with the same limit key share a concurrency limit (how many may run concurrently) and
a rate limit (how many may start per period). A tenant is a job's fairness key. Tenants
share a queue in proportion to their weights.

A limit that you declare here overrides the limit that jobs were submitted with, and
applies immediately to waiting jobs.`,
	}, newLimitLsCmd(a), newLimitSetCmd(a),
		&cobra.Command{
			Use:     "show KEY",
			Short:   "Show a limit and its current usage",
			Example: `  orrery limit show stripe-api`,
			Args:    oneArg("a limit key"),
			RunE:    runEShowByName(a, (*client.LimitsService).Get, a.printLimitDetails),
		},
		newLimitPauseCmd(a),
		&cobra.Command{
			Use:   "resume KEY...",
			Short: "Resume dispatching jobs with a limit key",
			Args:  oneOrMore("limit keys"),
			RunE:  a.withEachName(a.resumeLimit),
		},
		&cobra.Command{
			Use:   "rm KEY...",
			Short: "Delete declared limits",
			Args:  oneOrMore("limit keys"),
			RunE:  runEForEachName(a, "limit %s deleted\n", (*client.LimitsService).Delete),
		},
	)
}

func newLimitLsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "ls [PREFIX]",
		Short: "List declared limits and the keys with the most waiting jobs",
		Example: `  orrery limit ls
  orrery limit ls tenant:`,
		Args: requireArgCount(0, 1, "at most one key prefix"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			prefix := strings.Join(args, "") // there is at most one argument
			limits, more, err := a.client.Limits.List(ctx, prefix)
			err = output.ListFormat[api.Limit]{
				Header: []string{"KEY", "CONCURRENCY", "RATE", "WEIGHT", "IN USE", "WAITING", "DECLARED", "DESCRIPTION"},
				RowCells: func(limit api.Limit) []any {
					var running, waiting string
					if limit.Usage != nil {
						running = limitRunningText(limit.Usage)
						waiting = output.FormatLowerBound(limit.Usage.Waiting, limit.Usage.WaitingIsLowerBound)
					}
					declared := "no"
					if limit.Declared {
						declared = "yes"
					}
					if limit.Paused != nil {
						declared += ", paused"
					}

					concurrency, rate := effectiveLimitTexts(&limit)
					return []any{
						limit.Key, concurrency, rate, output.NumberOrEmpty(limit.Weight),
						running, waiting, declared, limit.Description,
					}
				},
				EmptyMessage: "no limits yet; declare one with " + a.command("limit set KEY --concurrency N") + ", or set limits when you submit jobs",
			}.Print(a.out, output.SliceSeq(limits, err))

			if err == nil && more > 0 {
				a.out.StderrPrintf("%s in use but not shown; narrow the list with %s\n",
					textutil.FormatCount(more, "more key"), a.command("limit ls PREFIX"))
			}
			return err
		}),
	}
}

// effectiveLimitTexts formats the concurrency limit and the rate limit that currently apply to a
// key.
func effectiveLimitTexts(limit *api.Limit) (concurrency, rate string) {
	units, rateLimit := limit.Concurrency, limit.Rate
	if limit.Usage != nil {
		// Prefer the limits that Usage reports. Usage omits a concurrency or rate limit that no job
		// is using, so fall back to the declared limit.
		units, rateLimit = cmp.Or(limit.Usage.Concurrency, units), cmp.Or(limit.Usage.Rate, rateLimit)
	}

	if rateLimit != nil {
		rate = rateLimit.String()
	}
	return output.NumberOrEmpty(units), rate
}

// limitRunningText formats how much of a limit key is in use. For a key with a concurrency limit,
// this is the number of units in use. For a tenant's key without such a limit, it is the number of
// the tenant's running jobs.
func limitRunningText(keyUsage *api.KeyUsage) string {
	running := keyUsage.RunningUnits
	if keyUsage.Concurrency != 0 {
		return fmt.Sprint(running)
	}
	if len(keyUsage.TenantUsageByQueue) == 0 && running == 0 {
		return ""
	}

	for _, usage := range keyUsage.TenantUsageByQueue {
		running += usage.RunningJobs
	}
	return fmt.Sprint(running)
}

func newLimitSetCmd(a *app) *cobra.Command {
	var change client.LimitChange
	var description string
	cmd := &cobra.Command{
		Use:   "set KEY",
		Short: "Create or update a limit",
		Long: `Declare the concurrency limit, rate limit or weight for a key. Values that you do not
specify are unchanged. A new limit starts with the values of the pattern that matches its key.

A key that ends with * is a pattern: every key with that prefix gets its own separate limit.
The key queue:NAME applies to all jobs of a queue. Only patterns that start with queue: match
queues.

Set a value to "none" to remove it. If a key has no declared limit, the limit that its jobs
were submitted with applies.`,
		Example: `  orrery limit set stripe-api --concurrency 10 --rate 100/1m
  orrery limit set 'tenant:*' --concurrency 5
  orrery limit set tenant:acme --concurrency 20 --weight 3
  orrery limit set queue:mail --concurrency 4 --weight 2
  orrery limit set stripe-api --rate none`,
		Args: oneArg("a limit key"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("description") {
				change.Description = &description
			}
			if change == (client.LimitChange{}) {
				return exit.Usagef("no changes specified; use --concurrency, --rate or --weight, or delete the limit with %s", a.command("limit rm"))
			}
			if fieldErrs := model.ValidateLimit(&model.Limit{Key: args[0]}); len(fieldErrs) > 0 {
				return exit.Usagef("the limit key %s", fieldErrs[0].Detail)
			}

			limit, err := a.client.Limits.Patch(cmd.Context(), args[0], change)
			if err != nil {
				return err
			}
			return a.out.PrintResult(limit, "limit %s: %s\n", limit.Key, limit.Summary())
		},
	}

	flags := cmd.Flags()
	flags.Var(flagtypes.PositiveIntOrNone(&change.Concurrency, job.MaxLimitUnits), "concurrency",
		"concurrency limit in units, or none to remove the limit; each running job uses 1 unit by default")
	flags.Var(flagtypes.DeclaredRate(&change.Rate), "rate",
		"rate limit in units per period, such as 100/1m or 100/1m,burst=10, or none to remove the limit; starting a job uses 1 unit by default")
	flags.Var(flagtypes.PositiveIntOrNone(&change.Weight, job.MaxFairnessWeight), "weight",
		"weight of the tenant or queue with this key, or none to restore the default weight of 1")
	flags.StringVar(&description, "description", "", "description of the limit")
	return cmd
}

func (a *app) printLimitDetails(limit *api.Limit, now time.Time) error {
	declared := limit.Summary()
	if !limit.Declared {
		declared = "no; the limits are set by the jobs themselves or by a key pattern"
	}

	concurrency, rate := effectiveLimitTexts(limit)
	var running, waiting, next string
	var queues []string
	if keyUsage := limit.Usage; keyUsage != nil {
		running = limitRunningText(keyUsage)
		waiting = output.FormatLowerBound(keyUsage.Waiting, keyUsage.WaitingIsLowerBound)
		next = output.DurationOrEmpty(keyUsage.StartsIn)
		for _, usage := range keyUsage.TenantUsageByQueue {
			queues = append(queues, fmt.Sprintf("%s: %s active, weight %d",
				usage.Queue, textutil.FormatCount(usage.RunningJobs, "job"), usage.Weight))
		}
	}

	return a.out.PrintFields(
		"limit", limit.Key,
		"description", limit.Description,
		"declared", declared,
		"paused", cordonText(limit.Paused),
		"concurrency", concurrency,
		"rate", rate,
		"in use", running,
		"waiting", waiting,
		"next start in", next,
		"queues", strings.Join(queues, "; "),
		"updated", output.FormatTimestampWithAge(limit.UpdatedAt, now),
		"updated by", limit.UpdatedBy,
	)
}

func newLimitPauseCmd(a *app) *cobra.Command {
	var f pauseFlags
	cmd := &cobra.Command{
		Use:   "pause KEY...",
		Short: "Stop dispatching jobs with a limit key; running jobs continue",
		Example: `  orrery limit pause stripe-api --reason "provider outage"
  orrery limit pause stripe-api --for 30s --reason "429 from Stripe"`,
		Args: oneOrMore("limit keys"),
	}
	cmd.RunE = a.withEachKnownName(cmd, a.requireLimitKey, func(ctx context.Context, key string) error {
		limit, err := a.client.Limits.Pause(ctx, key, f.reason, f.until)
		if err != nil {
			return err
		}
		pause := cmp.Or(limit.Paused, new(job.Pause)) // a short pause may have expired already
		a.out.PrintfUnlessJSON("limit %s is paused%s\n", key, untilSuffix(pause.Until))
		return nil
	})

	f.register(cmd, "limit")
	return cmd
}

// resumeLimit ends a key's own pause. It fails if the key is unknown, or if a pattern still pauses it.
func (a *app) resumeLimit(ctx context.Context, key string) error {
	unknown := a.requireLimitKey(ctx, key) // a resumed key may disappear
	if _, err := a.client.Limits.Resume(ctx, key); err != nil {
		return err
	}

	limits, _, err := a.client.Limits.List(ctx, "")
	for i := range limits {
		if pattern := (model.Limit{Key: limits[i].Key}); limits[i].Paused != nil && pattern.Matches(key) {
			return exit.Failuref("run "+a.command("limit resume %s", quoteForShell(pattern.Key)),
				"limit %s is still paused by the pattern %s", key, pattern.Key)
		}
	}
	return a.confirmUnless(cmp.Or(unknown, err), "limit %s resumed\n", key)
}

// requireLimitKey returns an *exit.Error unless a key, or any key of a pattern, is declared, paused or in use.
func (a *app) requireLimitKey(ctx context.Context, key string) error {
	prefix, isPattern := strings.CutSuffix(key, "*")
	limits, _, err := a.client.Limits.List(ctx, prefix)
	if err != nil || isPattern && len(limits) > 0 {
		return err
	}

	// The list has only the busiest keys.
	_, err = a.client.Limits.Get(ctx, key)
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Kind() != job.NotFound {
		return err
	}
	return exit.Failuref("run "+a.command("limit ls")+" to list the keys", "limit %s is not declared, and no waiting or running job uses it", key)
}
