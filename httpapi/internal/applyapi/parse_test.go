package applyapi

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"go.yaml.in/yaml/v3"
)

// FuzzParseFiles checks that every parsed document survives the conversions that an export makes.
func FuzzParseFiles(f *testing.F) {
	f.Add("kind: type\nname: a\nschema: &s {const: 0644, \"<<\": [1.10, ~, True, 1e3]}\ncopy: *s # comment\n---\n")
	f.Add("workflow: w\nsteps:\n  - job: >\n      folded\n        text\n  - job: \"\\n a\\x7f\\u0085\"")
	f.Add("[1]\n---\nkind: [a]\n---\nkind: settings")
	f.Fuzz(func(t *testing.T, text string) {
		documents, _ := parseText(t, text)
		for _, d := range documents {
			d.load()
			for _, n := range []*yaml.Node{d.root, fromJSON(yamldoc.AppendJSON(nil, d.root))} {
				encoded := encodeYAML(n)
				if got, err := (section{text: string(encoded)}).parse(); err != nil || !sameFields(got, d.root) {
					t.Errorf("the document changed (%v):\n%s", err, encoded)
				}
			}
		}
	})
}

func parseText(t *testing.T, text string) ([]*document, error) {
	caller := new(rest.Exchange)
	p := &plan{request: &api.ApplyRequest{Files: []api.ResourceFile{{Path: "f", Content: text}}}, caller: caller, task: &task{maxBytes: 8 << 20, caller: caller}}
	documents, err := p.parseFiles(t.Context())
	if err == nil {
		err = p.problemsError()
	}
	return documents, err
}

func TestParseFilesErrors(t *testing.T) {
	aliased := func(name, char string) string {
		return fmt.Sprintf("{kind: type, name: %s, x: [&a %s%s]}\n---\n", name, strings.Repeat(char, 10_000), strings.Repeat(", *a", 300))
	}
	for want, text := range map[string]string{
		"f:1: the document is larger": aliased("a", "<"),
		"8 MiB of memory":             aliased("a", "x") + aliased("b", "x"),
		"raise --memory":              strings.Repeat("---\n", 10_000),
		`f:4: duplicate field "a"; it is already set on line 3`: "kind: settings\r\n---\r\na: 1\r\na: 2",
		"f:7: settings is already defined at f:4":               "# comment\n%YAML 1.1\n---\nkind: settings\n...\n%YAML 1.1\n--- {kind: settings}",
		"f:1: separate documents":                               "kind: settings\r---\rkind: type",
	} {
		if _, err := parseText(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestLargeResourcesEncodeInLimitedMemory(t *testing.T) {
	testenv.SkipIfShort(t)
	for name, text := range map[string]string{
		"values":      `{"a":[` + strings.Repeat("0,", 520_000) + "0]}",
		"escapes":     `{"a":["` + strings.Repeat("<", 1_000_000) + `"]}`,
		"indentation": strings.Repeat(`{"a":`, 15) + `"` + strings.Repeat(`a\n`, 200_000) + `"` + strings.Repeat("}", 15),
		"comments":    "a: &a\n  - b # " + strings.Repeat("x", 100_000) + "\nb: [" + strings.Repeat("*a,", 1000) + "]",
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		n, err := section{text: text}.parse()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		encoded := encodeYAML(n)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 32<<20 || len(encoded) > 2*len(text) {
			t.Errorf("%s: allocated %d bytes to encode %d bytes as %d", name, allocated, len(text), len(encoded))
		}
	}
}
