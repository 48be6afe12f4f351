package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newTypeCmd(a *app) *cobra.Command {
	cmd := asGroup(&cobra.Command{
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
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.newClient()
			if err != nil {
				return err
			}
			var all []*client.JobType
			for t, err := range c.Types(cmd.Context(), client.TypeOptions{}) {
				if err != nil {
					return err
				}
				all = append(all, t)
			}
			switch {
			case a.out.JSON:
				return output.PrintJSONLines(a.out, all)
			case len(all) == 0:
				a.out.Notef("nothing is said of any type; `orrery type apply -f FILE` does it\n")
				return nil
			}
			t, now := a.out.NewTable("TYPE", "AGENTS", "SCHEMA", "DEFAULTS", "ERRORS", "PAUSED", "DESCRIPTION"), time.Now()
			for _, x := range all {
				schema := ""
				if len(x.Schema) > 0 {
					schema = "yes"
				}
				t.AddRow(x.Name, x.Agents, schema, defaultsText(x.Defaults), output.NumberOrEmpty(len(x.Errors)), typePauseText(x, now), x.Description)
			}
			return t.Flush()
		},
	}
}

func typePauseText(t *client.JobType, now time.Time) string {
	if !t.Paused {
		return ""
	}
	return pauseText(t.PausedAt, t.PausedBy, t.PausedUntil, t.PauseReason, now)
}

// pauseText says since when something is paused, by whom, when that ends and why.
func pauseText(at job.Time, by string, until job.Time, reason string, now time.Time) string {
	text := output.FormatAge(at, now)
	if by != "" {
		text += " by " + by
	}
	if until != 0 {
		text += ", ends " + cmp.Or(output.FormatAge(until, now), "now")
	}
	if reason != "" {
		text += " (" + reason + ")"
	}
	return text
}

// defaultsText names the fields with their values.
func defaultsText(d *job.Defaults) string {
	if d == nil {
		return ""
	}
	var parts []string
	say := func(name string, is bool, value any) {
		if is {
			parts = append(parts, fmt.Sprintf("%s=%v", name, value))
		}
	}
	say("queue", d.Queue != "", d.Queue)
	if d.Priority != nil {
		say("priority", true, *d.Priority)
	}
	say("max_attempts", d.MaxAttempts != 0, d.MaxAttempts)
	if d.Retry != nil {
		say("retry", true, d.Retry.Backoff)
	}
	say("timeout", d.Timeout != 0, d.Timeout)
	say("lease", d.Lease != 0, d.Lease)
	say("tags", len(d.Tags) > 0, strings.Join(d.Tags, ","))
	for _, c := range d.Concurrency {
		say("concurrency", true, cmp.Or(c.Key, c.KeyFrom))
	}
	for _, r := range d.Rate {
		say("rate", true, cmp.Or(r.Key, r.KeyFrom))
	}
	say("requires", d.Requires != "", d.Requires)
	say("placement", d.Placement != "", d.Placement)
	say("fairness_key", d.FairnessKey != "" || d.FairnessKeyFrom != "", cmp.Or(d.FairnessKey, d.FairnessKeyFrom))
	return strings.Join(parts, " ")
}

func newTypeShowCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show what is said of a type",
		Args:  argRange(1, 1, "the name of a type"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.newClient()
			if err != nil {
				return err
			}
			t, err := c.Type(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if a.out.JSON {
				return a.out.PrintJSON(t)
			}
			now := time.Now()
			err = a.out.PrintFields(
				"type", t.Name,
				"what", t.Description,
				"paused", typePauseText(t, now),
				"defaults", defaultsText(t.Defaults),
				"retention", retentionText(t.Retention),
				"agents", t.Agents,
				"changed", output.FormatTimestamp(t.UpdatedAt, now),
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
		},
	}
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
			for i, d := range list {
				t, err := c.PutTypeBody(cmd.Context(), d.Name, d.Body, client.Precondition{})
				if err != nil {
					if i > 0 {
						a.out.Notef("%d of %d types are set; the file can be applied again\n", i, len(list))
					}
					return fmt.Errorf("type %s: %w", d.Name, err)
				}
				if a.out.JSON {
					if err := a.out.PrintJSONLine(t); err != nil {
						return err
					}
					continue
				}
				a.out.Printf("type %s is set\n", t.Name)
			}
			return nil
		},
	}
	cmd.Flags().StringArrayVarP(&files, "file", "f", nil, "a `file`, - for stdin; may be repeated")
	_ = cmd.MarkFlagFilename("file", "yaml", "yml", "json")
	return cmd
}

// pauseFlags are those of all commands that pause something.
type pauseFlags struct {
	reason               string
	until, afterDuration time.Time
}

func (f *pauseFlags) register(cmd *cobra.Command, with string) {
	flags := cmd.Flags()
	flags.StringVar(&f.reason, "reason", "", "why; it is shown with the "+with)
	flags.Var(flagtypes.FutureTime(&f.until), "until", "go on by itself at this `time`")
	flags.Var(flagtypes.FutureTime(&f.afterDuration), "for", "go on by itself after this `duration`")
}

// resumeTime is when the pause ends, zero for never.
func (f *pauseFlags) resumeTime() (time.Time, error) {
	if !f.until.IsZero() && !f.afterDuration.IsZero() {
		return time.Time{}, exit.Usagef("give --until or --for, not both")
	}
	return cmp.Or(f.until, f.afterDuration), nil
}

func newTypePauseCmd(a *app) *cobra.Command {
	var f pauseFlags
	cmd := &cobra.Command{
		Use:     "pause NAME...",
		Short:   "Stop giving out jobs of a type; what runs goes on",
		Example: `  orrery type pause email.send --reason "wrong template" --for 2h`,
		Args:    argRange(1, -1, "the names of types"),
		RunE: func(cmd *cobra.Command, args []string) error {
			until, err := f.resumeTime()
			if err != nil {
				return err
			}
			return forEach(cmd.Context(), a, args, func(ctx context.Context, c *client.Client, name string) error {
				t, err := c.PauseType(ctx, name, f.reason, until)
				if err != nil {
					return err
				}
				a.out.Statusf("type %s is paused%s\n", name, untilText(t.PausedUntil))
				if t.Agents == 0 {
					a.out.Notef("warning: no connected agent handles %s; it is paused for the jobs that may come\n", name)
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
		Args:  argRange(1, -1, "the names of types"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEach(cmd.Context(), a, args, func(ctx context.Context, c *client.Client, name string) error {
				if _, err := c.ResumeType(ctx, name); err != nil {
					return err
				}
				a.out.Statusf("type %s is resumed\n", name)
				return nil
			})
		},
	}
}

func newTypeRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"delete"},
		Short:   "Forget what is said of a type; its jobs stay",
		Args:    argRange(1, -1, "the names of types"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return forEach(cmd.Context(), a, args, func(ctx context.Context, c *client.Client, name string) error {
				if err := c.DeleteType(ctx, name, client.Precondition{}); err != nil {
					return err
				}
				a.out.Statusf("nothing is said of type %s any more\n", name)
				return nil
			})
		},
	}
}

// completeTypes are the types of which something is said, and those that agents handle.
func completeTypes(ctx context.Context, c *client.Client, begun string) (list []cobra.Completion, err error) {
	seen := map[string]bool{}
	add := func(name string) {
		if !seen[name] {
			seen[name] = true
			list = append(list, name)
		}
	}
	for t, err := range c.Types(ctx, client.TypeOptions{Prefix: begun, Limit: maxCompletions, PageSize: maxCompletions}) {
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
