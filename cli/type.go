package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/definitions"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newTypeCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:     "type",
		Aliases: []string{"types"},
		Short:   "Say what types of jobs are like; pause and resume them",
		Long: `Say what the payload of a type of jobs looks like, what its jobs get that don't say it
themselves, and what follows its errors. A type of which nothing is said is as good as
any.`,
	})
	cmd.AddCommand(newTypeLsCmd(a), newTypeShowCmd(a), newTypeApplyCmd(a), newTypePauseCmd(a), newTypeResumeCmd(a), newTypeRmCmd(a))
	return cmd
}

func newTypeLsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List the types of which something is said",
		Args:    noArgs(),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			now := time.Now()
			return output.ListFormat[*api.JobType]{
				Header: []string{"TYPE", "AGENTS", "SCHEMA", "DEFAULTS", "ERRORS", "PAUSED", "DESCRIPTION"},
				RowCells: func(t *api.JobType) []any {
					schema := ""
					if len(t.Schema) > 0 {
						schema = "yes"
					}
					return []any{t.Name, t.Agents, schema, typeDefaultsText(t.Defaults), output.NumberOrEmpty(len(t.Errors)), typePauseText(t, now), t.Description}
				},
				EmptyMessage: "nothing is said of any type; `orrery type apply -f FILE` does it",
			}.Print(a.out, output.SliceSeq(collectItems(c.Types(ctx, client.TypeOptions{}))))
		}),
	}
}

func typePauseText(t *api.JobType, now time.Time) string {
	if !t.Paused {
		return ""
	}
	return pauseText(t.PausedAt, t.PausedBy, t.PausedUntil, t.PauseReason, now)
}

// typeDefaultsText names the fields with their values.
func typeDefaultsText(d *job.Defaults) string {
	if d == nil {
		return ""
	}
	var parts []string
	add := func(name string, isSet bool, value any) {
		if isSet {
			parts = append(parts, fmt.Sprintf("%s=%v", name, value))
		}
	}
	add("queue", d.Queue != "", d.Queue)
	if d.Priority != nil {
		add("priority", true, *d.Priority)
	}
	add("max_attempts", d.MaxAttempts != 0, d.MaxAttempts)
	if d.Retry != nil {
		add("retry", true, d.Retry.Backoff)
	}
	add("timeout", d.Timeout != 0, d.Timeout)
	add("lease", d.Lease != 0, d.Lease)
	add("tags", len(d.Tags) > 0, strings.Join(d.Tags, ","))
	for _, c := range d.Concurrency {
		add("concurrency", true, cmp.Or(c.Key, c.KeyFrom))
	}
	for _, r := range d.Rate {
		add("rate", true, cmp.Or(r.Key, r.KeyFrom))
	}
	add("requires", d.Requires != "", d.Requires)
	add("placement", d.Placement != "", d.Placement)
	add("fairness_key", d.FairnessKey != "" || d.FairnessKeyFrom != "", cmp.Or(d.FairnessKey, d.FairnessKeyFrom))
	return strings.Join(parts, " ")
}

func newTypeShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show what is said of a type",
		Args:  requireArgCount(1, 1, "the name of a type"),
		RunE:  runEShowByName(a, (*client.Client).Type, a.showType),
	}
}

func (a *app) showType(t *api.JobType, now time.Time) error {
	err := a.out.PrintFields(
		"type", t.Name,
		"what", t.Description,
		"paused", typePauseText(t, now),
		"defaults", typeDefaultsText(t.Defaults),
		"retention", retentionText(t.Retention),
		"agents", t.Agents,
		"changed", output.FormatTimestampWithAge(t.UpdatedAt, now),
		"by", t.UpdatedBy,
		"revision", t.Rev,
	)
	if err != nil {
		return err
	}
	var policies []string
	for _, p := range t.Errors {
		text := p.Match + ": " + p.Action.String()
		if p.Delay != 0 {
			text += " after " + p.Delay.String()
		}
		policies = append(policies, text)
	}
	a.out.PrintSection("errors", strings.Join(policies, "\n"))
	a.out.PrintSection("schema", output.IndentJSON(t.Schema))
	return nil
}

func newTypeApplyCmd(a *app) *cobra.Command {
	var files []string
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Say what the types of a file are like",
		Long: `Say what the types of a file are like, in YAML or JSON: name, and the fields that PUT
/v1/types/NAME takes. Several stand one after the other, divided by "---". What a type
leaves out is said no longer; pauses stay.`,
		Example: `  orrery type apply -f types.yaml
  echo '{name: email.send, defaults: {timeout: 30s, queue: mail}}' | orrery type apply -f -`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := a.readDefinitions(files, "type")
			if err != nil {
				return err
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			return applyDefinitions(a, "type", list, func(d definitions.Definition) (*api.JobType, error) {
				return c.PutTypeBody(cmd.Context(), d.Name, d.JSONBody, client.Precondition{})
			}, func(t *api.JobType) { a.out.Printf("type %s is set\n", t.Name) })
		},
	}
	registerFileFlag(cmd, &files, "a `file`")
	return cmd
}

func newTypePauseCmd(a *app) *cobra.Command {
	var f pauseFlags
	cmd := &cobra.Command{
		Use:     "pause NAME...",
		Short:   "Stop giving out jobs of a type; what runs goes on",
		Example: `  orrery type pause email.send --reason "wrong template" --for 2h`,
		Args:    requireArgCount(1, -1, "the names of types"),
		RunE: func(cmd *cobra.Command, args []string) error {
			until, err := f.resumeTime()
			if err != nil {
				return err
			}
			return forEachWithClient(cmd.Context(), a, args, func(ctx context.Context, c *client.Client, name string) error {
				t, err := c.PauseType(ctx, name, f.reason, until)
				if err != nil {
					return err
				}
				a.out.PrintfUnlessJSON("type %s is paused%s\n", name, untilSuffix(t.PausedUntil))
				if t.Agents == 0 {
					a.out.StderrPrintf("warning: no connected agent handles %s; it is paused for the jobs that may come\n", name)
				}
				return nil
			})
		},
	}
	f.register(cmd, "type")
	return cmd
}

func newTypeResumeCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "resume NAME...",
		Short: "Give out jobs of a type again",
		Args:  requireArgCount(1, -1, "the names of types"),
		RunE: a.runEForEachName("type %s is resumed\n", func(c *client.Client, ctx context.Context, name string) error {
			_, err := c.ResumeType(ctx, name)
			return err
		}),
	}
}

func newTypeRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"delete"},
		Short:   "Forget what is said of a type; its jobs stay",
		Args:    requireArgCount(1, -1, "the names of types"),
		RunE: a.runEForEachName("nothing is said of type %s any more\n", func(c *client.Client, ctx context.Context, name string) error {
			return c.DeleteType(ctx, name, client.Precondition{})
		}),
	}
}
