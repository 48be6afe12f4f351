package cli

import (
	"fmt"

	"github.com/orrery-io/orrery/cli/internal/definitions"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

// readDefinitions reads the schedules or types in all files; what names which. A name may be defined
// only once.
func (a *app) readDefinitions(files []string, what string) ([]definitions.Definition, error) {
	if len(files) == 0 {
		return nil, exit.Usagef("which file? Give -f FILE, or -f - for stdin")
	}
	var all []definitions.Definition
	definedIn := map[string]string{}
	for _, file := range files {
		source := file
		if file != "-" {
			source = "@" + file
		}
		text, err := a.readInput(source, definitions.MaxFileSize)
		if err != nil {
			return nil, err
		}
		list, err := definitions.Parse(text, what)
		if err != nil {
			if len(files) > 1 {
				return nil, exit.Usagef("%s: %s", file, err)
			}
			return nil, err
		}
		for _, d := range list {
			if first, ok := definedIn[d.Name]; ok {
				return nil, exit.Usagef("%s %s is defined in both %s and %s; remove one definition", what, d.Name, first, file)
			}
			definedIn[d.Name] = file
		}
		all = append(all, list...)
	}
	return all, nil
}

func newScheduleApplyCmd(a *app) *cobra.Command {
	var files []string
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create or replace the schedules of a file",
		Long: `Create or replace the schedules of a file, in YAML or JSON: name, and the fields that
PUT /v1/schedules/NAME takes. Several stand one after the other, divided by "---".
What is there already as the file says is left alone. When one of them is refused,
none is changed. Dates, versions and long numbers stay as they are written.`,
		Example: `  orrery schedule apply -f schedules.yaml
  generate | orrery schedule apply -f -`,
		Args: noArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := a.readDefinitions(files, "schedule")
			if err != nil {
				return err
			}
			c, err := a.newClient()
			if err != nil {
				return err
			}
			// A bad one is found before any is changed.
			for _, d := range list {
				if _, err := c.PreviewScheduleBody(cmd.Context(), d.PreviewBody()); err != nil {
					return fmt.Errorf("schedule %s, so nothing was changed: %w", d.Name, err)
				}
			}
			for i, d := range list {
				s, err := c.PutScheduleBody(cmd.Context(), d.Name, d.Body, client.Precondition{})
				if err != nil {
					if i > 0 {
						a.out.Notef("%d of %d schedules are set; the file can be applied again\n", i, len(list))
					}
					return fmt.Errorf("schedule %s: %w", d.Name, err)
				}
				if a.out.JSON {
					if err := a.out.PrintJSONLine(s); err != nil {
						return err
					}
					continue
				}
				a.out.Printf("schedule %s is set: %s\n", s.Name, s.Summary)
				a.printWarnings(s.Warnings)
			}
			return nil
		},
	}
	cmd.Flags().StringArrayVarP(&files, "file", "f", nil, "a `file`, - for stdin; may be repeated")
	_ = cmd.MarkFlagFilename("file", "yaml", "yml", "json")
	return cmd
}
