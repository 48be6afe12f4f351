package cli

import (
	"context"
	"fmt"
	"iter"
	"reflect"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// asCommandGroup makes cmd a container for subcommands. If the user gives no arguments, cmd prints
// its help. If the user gives an unknown subcommand, cmd returns an error that suggests similar
// subcommands.
//
// A subcommand named ls can also be called list, and one named rm can also be called delete.
func asCommandGroup(cmd *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	aliases := map[string]string{"ls": "list", "rm": "delete"}
	for _, sub := range subcommands {
		if alias, ok := aliases[sub.Name()]; ok {
			sub.Aliases = []string{alias}
		}
	}
	cmd.AddCommand(subcommands...)

	cmd.Args = cobra.ArbitraryArgs
	// Stop parsing flags at the first argument. Otherwise, a misspelled subcommand would be reported as an
	// unknown flag, because the group does not have the subcommand's flags.
	cmd.Flags().SetInterspersed(false)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return unknownCommandError(cmd, args)
	}
	return cmd
}

// forEachArg calls do with each item. It stops at the first error, and
// warns about the items that it did not reach.
func forEachArg[T any](ctx context.Context, a *app, items []T, do func(context.Context, T) error) error {
	for i, item := range items {
		if err := do(ctx, item); err != nil {
			if rest := items[i+1:]; len(rest) > 0 && !a.out.JSONMode {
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
		isFilter := f.Name != "limit" && cmd.InheritedFlags().Lookup(f.Name) == nil
		filtered = filtered || isFilter
	})
	if filtered {
		return " match the filters"
	}
	return ""
}

// runFunc is the type of cobra.Command.RunE.
type runFunc = func(cmd *cobra.Command, args []string) error

// withArgs adapts a callback that needs only a context and arguments for use as a command's RunE.
func withArgs(run func(ctx context.Context, args []string) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		return run(cmd.Context(), args)
	}
}

// withID adapts a callback for use as a command's RunE. The returned function parses the command's
// first argument as an ID of the given kind, such as "job". It passes that ID to the callback.
func withID(kind string, run func(ctx context.Context, id job.ID) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		id, err := parseID(kind, args[0])
		if err != nil {
			return err
		}
		return run(cmd.Context(), id)
	}
}

// parseID parses arg as an ID of the given kind.
func parseID(kind, arg string) (job.ID, error) {
	ids, err := parseIDs(kind, []string{arg})
	if err != nil {
		return 0, err
	}
	return ids[0], nil
}

// serviceOf returns the service of type S in c, such as c.Alerts, or c itself if S is *client.Client.
//
// Commands are built before the client exists, so they cannot hold a bound method such as c.Alerts.Get.
// They hold a method expression such as (*client.AlertsService).Get instead, and use serviceOf to find
// its receiver when they run.
func serviceOf[S any](c *client.Client) S {
	for field, value := range reflect.ValueOf(c).Elem().Fields() {
		if field.Type == reflect.TypeFor[S]() {
			return value.Interface().(S)
		}
	}
	return any(c).(S)
}

// runEShowByName returns a RunE that fetches the resource named by the first argument. It prints
// the resource with the show function, or as JSON.
func runEShowByName[S, T any](a *app, get func(S, context.Context, string) (T, error), show func(T, time.Time) error) runFunc {
	return withArgs(func(ctx context.Context, args []string) error {
		resource, err := get(serviceOf[S](a.client), ctx, args[0])
		switch {
		case err != nil:
			return err
		case a.out.JSONMode:
			return a.out.PrintJSON(resource)
		}
		return show(resource, time.Now())
	})
}

// runEForEachName returns a RunE that calls action for each argument, and stops at the first error.
// After each successful call, the RunE prints doneFormat with %s replaced by the argument.
func runEForEachName[S any](a *app, doneFormat string, action func(S, context.Context, string) error) runFunc {
	return a.withEachName(func(ctx context.Context, name string) error {
		return a.confirmUnless(action(serviceOf[S](a.client), ctx, name), doneFormat, name)
	})
}

// deleteEachByID returns a RunE that deletes the jobs or batches whose IDs are its arguments.
func deleteEachByID[S any](a *app, kind string, remove func(S, context.Context, job.ID) error) runFunc {
	return a.withEachID(kind, func(ctx context.Context, id job.ID) error {
		return a.confirmUnless(remove(serviceOf[S](a.client), ctx, id), "%s %d deleted\n", kind, id)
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

// A lister fetches all resources of one kind.
type lister[S, T any] = func(S, context.Context) iter.Seq2[T, error]

// fromSlice converts a client method that returns a slice to a lister.
func fromSlice[S, T any](list func(S, context.Context) ([]T, error)) lister[S, T] {
	return func(service S, ctx context.Context) iter.Seq2[T, error] { return output.SliceSeq(list(service, ctx)) }
}

// newListCmd returns an ls command that prints all resources of one kind.
func newListCmd[S, T any](a *app, short string, list lister[S, T], format output.ListFormat[T]) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: short,
		Args:  noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			return format.Print(a.out, list(serviceOf[S](a.client), ctx))
		}),
	}
}

// withEachName returns a RunE that calls forEachArg with the command's arguments.
func (a *app) withEachName(do func(context.Context, string) error) runFunc {
	return func(cmd *cobra.Command, args []string) error { return forEachArg(cmd.Context(), a, args, do) }
}

// withEachID is like withEachName for IDs of the given kind. It parses all of them first.
func (a *app) withEachID(kind string, do func(context.Context, job.ID) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		ids, err := parseIDs(kind, args)
		if err != nil {
			return err
		}
		return forEachArg(cmd.Context(), a, ids, do)
	}
}

// confirmUnless prints a confirmation unless err is non-nil or the output is JSON. It returns err.
func (a *app) confirmUnless(err error, format string, args ...any) error {
	if err == nil {
		a.out.PrintfUnlessJSON(format, args...)
	}
	return err
}

// commandPath returns the words that name cmd after "orrery", such as "job submit".
func commandPath(cmd *cobra.Command) string {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	return path
}

// findCommand returns the subcommand of parent that has the given name or alias, or nil.
func findCommand(parent *cobra.Command, name string) *cobra.Command {
	for _, c := range parent.Commands() {
		if c.Name() == name || c.HasAlias(name) {
			return c
		}
	}
	return nil
}

// subcommandNames returns the sorted names of the subcommands that are not hidden.
func subcommandNames(parent *cobra.Command) (names []string) {
	for _, c := range parent.Commands() {
		if !c.Hidden {
			names = append(names, c.Name())
		}
	}
	return names
}
