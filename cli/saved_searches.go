package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/atomicfs"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/yamldoc"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

// Saved searches are filters by name, in a file of the user: a YAML mapping of names to the
// text of a filter. `orrery job ls @NAME` and --filter @NAME use them.

// savedSearchesPath is where they are.
func (a *app) savedSearchesPath() (string, error) {
	dir := a.getenv("XDG_CONFIG_HOME")
	if home := a.getenv("HOME"); dir == "" && home != "" {
		dir = filepath.Join(home, ".config")
	}
	if dir == "" {
		return "", exit.Failuref("set HOME or XDG_CONFIG_HOME", "there is no folder for saved searches")
	}
	return filepath.Join(dir, "orrery", "searches.yaml"), nil
}

// loadSearches reads them; none when there is no file.
func (a *app) loadSearches() (map[string]string, error) {
	file, err := a.savedSearchesPath()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, exit.Failuref("", "%s", err)
	}
	all := map[string]string{}
	if err := yamldoc.Unmarshal(text, &all); err != nil {
		return nil, exit.Failuref("it has lines such as stuck: state=pending&created_before=1h", "%s: %s", file, err)
	}
	return all, nil
}

// saveSearches replaces the file as a whole.
func (a *app) saveSearches(all map[string]string) error {
	file, err := a.savedSearchesPath()
	if err != nil {
		return err
	}
	text, err := yaml.Marshal(all) // in the order of the names
	if err == nil {
		err = atomicfs.MkdirAll(filepath.Dir(file))
	}
	if err == nil {
		err = atomicfs.WriteFile(file, text)
	}
	if err != nil {
		return exit.Failuref("", "save searches: %s", err)
	}
	return nil
}

// expandAndJoinFilters joins filters, each the text of one or @ and the name of a saved search.
func (a *app) expandAndJoinFilters(parts []string) (string, error) {
	texts, from := make([]string, len(parts)), make(map[string]string)
	for i, part := range parts {
		texts[i] = part
		if name, saved := strings.CutPrefix(part, "@"); saved {
			all, err := a.loadSearches()
			if err != nil {
				return "", err
			}
			text, ok := all[name]
			if !ok {
				return "", exit.Usagef("there is no saved search %q%s", output.CollapseAndTruncate(name, 40), textutil.DidYouMean(name, slices.Collect(maps.Keys(all)))).
					WithHint("`orrery job search ls` lists them")
			}
			texts[i] = text
		}
		query, err := url.ParseQuery(texts[i])
		if err != nil {
			return "", exit.Usagef("%q is not a filter such as \"state=failed&type=email.send\": %s", output.CollapseAndTruncate(part, 40), err)
		}
		// Together they would select more than each of them.
		for _, name := range slices.Sorted(maps.Keys(query)) {
			if other, duplicate := from[name]; duplicate {
				return "", exit.Usagef("%s is in %q and in %q; say it once, alternatives divided by commas", name, output.CollapseAndTruncate(other, 40), output.CollapseAndTruncate(part, 40))
			}
			from[name] = part
		}
	}
	return strings.Join(texts, "&"), nil
}

// completeSearches completes @ and the name of a saved search.
func (a *app) completeSearches(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	all, _ := a.loadSearches() // none is fine
	var list []cobra.Completion
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, cobra.CompletionWithDesc("@"+name, all[name]))
	}
	return list, cobra.ShellCompDirectiveNoFileComp
}

func newJobSearchCmd(a *app) *cobra.Command {
	cmd := asCommandGroup(&cobra.Command{
		Use:   "search",
		Short: "Save filters by name, for `orrery job ls @NAME`",
	})
	cmd.AddCommand(newSearchSaveCmd(a), newSearchLsCmd(a), newSearchRmCmd(a))
	return cmd
}

func newSearchSaveCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "save NAME PARAMETER=VALUE...",
		Short: "Save a filter by name",
		Long: `Save a filter by name. The parameters are those of GET /v1/jobs; times may be relative,
and count from when the search is used.`,
		Example: `  orrery job search save stuck state=pending created_before=1h
  orrery job ls @stuck
  orrery job cancel --filter @stuck --dry-run`,
		Args: requireArgCount(2, -1, "a name, and parameters such as state=failed"),
		RunE: func(_ *cobra.Command, args []string) error {
			name := args[0]
			if detail := job.ValidateName(name); detail != "" {
				return exit.Usagef("the name of the search %s", detail)
			}
			var parts []string
			for _, arg := range splitFilterParams(args[1:]) {
				key, value, ok := strings.Cut(arg, "=")
				if !ok {
					return exit.Usagef("%q is not PARAMETER=VALUE", output.CollapseAndTruncate(arg, 40))
				}
				if err := checkFilterParam(key); err != nil {
					return err
				}
				parts = append(parts, encodeFilterParam(key, value))
			}
			all, err := a.loadSearches()
			if err != nil {
				return err
			}
			if all == nil {
				all = map[string]string{}
			}
			all[name] = strings.Join(parts, "&")
			if err := a.saveSearches(all); err != nil {
				return err
			}
			a.out.PrintfUnlessJSON("saved; `orrery job ls @%s` uses it\n", name)
			return nil
		},
	}
}

// splitFilterParams divides texts of several parameters, as in state=failed&type=a. What follows on an
// & that begins no parameter belongs to the value before it.
func splitFilterParams(args []string) (list []string) {
	for _, arg := range args {
		for i, part := range strings.Split(arg, "&") {
			if name, _, ok := strings.Cut(part, "="); i > 0 && (!ok || checkFilterParam(name) != nil) {
				list[len(list)-1] += "&" + part
				continue
			}
			list = append(list, part)
		}
	}
	return list
}

// checkFilterParam refuses what is no parameter of a filter.
func checkFilterParam(name string) error {
	known := model.FilterParameterNames()
	if slices.Contains(known, name) || strings.HasPrefix(name, model.MetadataParamPrefix) && name != model.MetadataParamPrefix {
		return nil
	}
	return exit.Usagef("%q is not a parameter of a filter%s", output.CollapseAndTruncate(name, 40), textutil.DidYouMean(name, known)).
		WithHint(fmt.Sprintf("they are %s and %sKEY", strings.Join(known, ", "), model.MetadataParamPrefix))
}

// encodeFilterParam escapes only what would mean something else in a filter.
func encodeFilterParam(key, value string) string {
	return strings.NewReplacer("%2C", ",", "%3A", ":", "%2F", "/", "%40", "@").Replace(url.QueryEscape(key) + "=" + url.QueryEscape(value))
}

func newSearchLsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List saved searches",
		Args:    noArgs(),
		RunE: func(*cobra.Command, []string) error {
			all, err := a.loadSearches()
			switch {
			case err != nil:
				return err
			case a.out.JSONMode:
				return a.out.PrintJSON(all)
			case len(all) == 0:
				a.out.StderrPrintf("no saved searches; `orrery job search save --help` shows how to make one\n")
				return nil
			}
			t := a.out.NewTable("NAME", "FILTER")
			for _, name := range slices.Sorted(maps.Keys(all)) {
				t.AddRow("@"+name, all[name])
			}
			return t.Flush()
		},
	}
}

func newSearchRmCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME...",
		Aliases: []string{"delete"},
		Short:   "Remove saved searches",
		Args:    requireArgCount(1, -1, "the names of saved searches"),

		ValidArgsFunction: a.completeSearches,
		RunE: func(_ *cobra.Command, args []string) error {
			all, err := a.loadSearches()
			if err != nil {
				return err
			}
			for _, arg := range args {
				name := strings.TrimPrefix(arg, "@")
				if _, ok := all[name]; !ok {
					return exit.Failuref("`orrery job search ls` lists them", "there is no saved search %q", output.CollapseAndTruncate(name, 40))
				}
				delete(all, name)
			}
			return a.saveSearches(all)
		},
	}
}
