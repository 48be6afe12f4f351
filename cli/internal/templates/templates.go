package templates

import (
	"embed"
	"strings"
)

//go:embed *.yaml
var files embed.FS

// A Template is a workflow definition for users to copy and edit.
type Template struct {
	// Name is also the name of the workflow.
	Name string `json:"name"`
	// Description is the workflow's description, which must be one unquoted line.
	Description string `json:"description"`
	Source      string `json:"-"`
}

// All returns the templates, sorted by name.
func All() []Template {
	entries, _ := files.ReadDir(".") // reading embedded files cannot fail
	all := make([]Template, len(entries))
	for i, e := range entries {
		source, _ := files.ReadFile(e.Name())
		_, rest, _ := strings.Cut(string(source), "\ndescription: ")
		description, _, _ := strings.Cut(rest, "\n")
		all[i] = Template{Name: strings.TrimSuffix(e.Name(), ".yaml"), Description: description, Source: string(source)}
	}
	return all
}
