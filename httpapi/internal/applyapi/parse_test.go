package applyapi

import (
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/yamldoc"
	"go.yaml.in/yaml/v3"
)

// FuzzParseFiles checks that every parsed document survives the conversions that an export makes.
func FuzzParseFiles(f *testing.F) {
	f.Add("kind: type\nname: a\nschema: &s {const: 0644, \"<<\": [1.10, ~, True, 1e3]}\ncopy: *s # comment\n---\n")
	f.Add("workflow: w\nsteps:\n  - job: >\n      folded\n        text\n  - job: \"\\n a\\x7f\\u0085\"")
	f.Add("[1]\n---\nkind: [a]\n---\nkind: settings")
	f.Fuzz(func(t *testing.T, text string) {
		for _, d := range parseFiles(&api.ApplyRequest{Files: []api.ResourceFile{{Content: text}}}, "", new(problems)) {
			for _, n := range []*yaml.Node{d.root, fromJSON(yamldoc.AppendJSON(nil, d.root))} {
				encoded := encodeYAML(n)
				if docs, err := readYAML(encoded); err != nil || !sameFields(docs[0].Content[0], d.root) {
					t.Errorf("the document changed (%v):\n%s", err, encoded)
				}
			}
		}
	})
}
