package cli

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// asCommandGroup makes cmd a container for subcommands. If the user gives no arguments, cmd prints
// its help. If the user gives an unknown subcommand, cmd returns an error that suggests similar
// subcommands.
func asCommandGroup(cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return unknownCommandError(cmd, args[0])
	}
	return cmd
}

// forEachWithClient creates a client, and then calls the callback with that client and each item of
// list. It stops at the first error, and warns about the items that it did not reach.
func forEachWithClient[T any](ctx context.Context, a *app, list []T, do func(context.Context, *client.Client, T) error) error {
	c, err := a.newClient()
	if err != nil {
		return err
	}
	for i, x := range list {
		if err := do(ctx, c, x); err != nil {
			if rest := list[i+1:]; len(rest) > 0 && !a.out.JSONMode {
				a.out.StderrPrintf("skipped because of the error below: %s\n", strings.Trim(fmt.Sprint(rest), "[]"))
			}
			return err
		}
	}
	return nil
}

// emptyListFilterSuffix returns a suffix for a message such as "no jobs". If the user set a filter
// flag, the suffix is " match the filters". Otherwise, the suffix is empty. Every flag of a list
// command is a filter, except for --limit and global flags such as --addr.
func emptyListFilterSuffix(cmd *cobra.Command) string {
	filtered := false
	cmd.Flags().Visit(func(f *pflag.Flag) {
		filtered = filtered || f.Name != "limit" && cmd.InheritedFlags().Lookup(f.Name) == nil
	})
	if filtered {
		return " match the filters"
	}
	return ""
}

// runFunc is the type of cobra.Command.RunE.
type runFunc = func(cmd *cobra.Command, args []string) error

// withClient adapts a callback for use as a command's RunE. The returned function creates a client
// for the configured nodes and passes it to the callback.
func (a *app) withClient(run func(ctx context.Context, c *client.Client, args []string) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		c, err := a.newClient()
		if err != nil {
			return err
		}
		return run(cmd.Context(), c, args)
	}
}

// withID adapts a callback for use as a command's RunE. The returned function parses the command's
// first argument as an ID of the given kind, such as "job". It passes that ID and a client to the
// callback.
func (a *app) withID(kind string, run func(ctx context.Context, c *client.Client, id job.ID) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		id, c, err := a.parseIDAndNewClient(kind, args[0])
		if err != nil {
			return err
		}
		return run(cmd.Context(), c, id)
	}
}

// parseIDAndNewClient parses arg as an ID of the given kind and creates a client.
func (a *app) parseIDAndNewClient(kind, arg string) (job.ID, *client.Client, error) {
	ids, err := parseIDs(kind, []string{arg})
	if err != nil {
		return 0, nil, err
	}
	c, err := a.newClient()
	return ids[0], c, err
}

// runEShowByName returns a RunE that fetches the resource named by the first argument. It prints
// the resource with the show function, or as JSON.
func runEShowByName[T any](a *app, get func(*client.Client, context.Context, string) (T, error), show func(T, time.Time) error) runFunc {
	return a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		v, err := get(c, ctx, args[0])
		switch {
		case err != nil:
			return err
		case a.out.JSONMode:
			return a.out.PrintJSON(v)
		}
		return show(v, time.Now())
	})
}

// runEForEachName returns a RunE that calls action for each argument, and stops at the first error.
// After each successful call, the RunE prints doneFormat with %s replaced by the argument.
func (a *app) runEForEachName(doneFormat string, action func(*client.Client, context.Context, string) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		return forEachWithClient(cmd.Context(), a, args, func(ctx context.Context, c *client.Client, name string) error {
			if err := action(c, ctx, name); err != nil {
				return err
			}
			a.out.PrintfUnlessJSON(doneFormat, name)
			return nil
		})
	}
}

// deleteEachByID parses args as job or batch IDs and deletes each job or batch. It stops at the
// first error.
func (a *app) deleteEachByID(ctx context.Context, kind string, args []string, remove func(*client.Client, context.Context, job.ID) error) error {
	ids, err := parseIDs(kind, args)
	if err != nil {
		return err
	}
	return forEachWithClient(ctx, a, ids, func(ctx context.Context, c *client.Client, id job.ID) error {
		if err := remove(c, ctx, id); err != nil {
			return err
		}
		a.out.PrintfUnlessJSON("%s %d deleted\n", kind, id)
		return nil
	})
}

// collectItems reads all items of seq. After an error it returns the items read so far.
func collectItems[T any](seq iter.Seq2[T, error]) (items []T, err error) {
	for item, err := range seq {
		if err != nil {
			return items, err
		}
		items = append(items, item)
	}
	return items, nil
}
