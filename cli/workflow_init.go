package cli

import (
	"errors"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/cli/internal/templates"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

func newWorkflowInitCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "init [TEMPLATE [FILE]]",
		Short: "Create a workflow file from a template",
		Long: `Create a workflow file from a template. Without arguments, list the templates.

FILE defaults to TEMPLATE.yaml, and - means stdout. An existing file is never overwritten.
The command does not need a running node.`,
		Example: `  orrery workflow init
  orrery workflow init rolling-restart
  orrery workflow init inventory - | orrery workflow apply -f -`,
		Args:              requireArgCount(0, 2, "a template name and an optional file name"),
		ValidArgsFunction: completeTemplateArgs,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return output.ListFormat[templates.Template]{
					Header:   []string{"TEMPLATE", "DESCRIPTION"},
					RowCells: func(t templates.Template) []any { return []any{t.Name, t.Description} },
				}.Print(a.out, output.SliceSeq(templates.All(), nil))
			}

			template, err := findTemplate(args[0])
			if err != nil {
				return err
			}
			if len(args) == 1 {
				return a.writeTemplate(template, template.Name+".yaml")
			}
			return a.writeTemplate(template, args[1])
		},
	}
}

func completeTemplateArgs(_ *cobra.Command, args []string, prefix string) (completions []cobra.Completion, _ cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	for _, t := range templates.All() {
		if strings.HasPrefix(t.Name, prefix) {
			completions = append(completions, cobra.CompletionWithDesc(t.Name, t.Description))
		}
	}
	return completions, cobra.ShellCompDirectiveNoFileComp
}

func findTemplate(name string) (templates.Template, error) {
	var names []string
	for _, t := range templates.All() {
		if t.Name == name {
			return t, nil
		}
		names = append(names, t.Name)
	}
	return templates.Template{}, exit.Usagef("unknown template %.40q%s", name, textutil.DidYouMean(name, names)).
		WithHint("use " + textutil.FormatChoices(names))
}

// writeTemplate writes template to a new file at path, or to stdout if path is "-".
func (a *app) writeTemplate(template templates.Template, path string) error {
	if path == "-" {
		a.out.Printf("%s", template.Source)
		return a.out.Err()
	}

	err := createFile(path, template.Source, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return exit.Failuref("choose another name with `orrery workflow init "+template.Name+" FILE`", "%s already exists", path)
	}
	if err != nil {
		return err
	}

	return a.out.PrintResult(map[string]string{"template": template.Name, "file": path},
		"created %s; edit it, and then run %s\n", path, a.command("workflow apply -f %s", path))
}
