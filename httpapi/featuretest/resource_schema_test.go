package featuretest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

const resourceSchemaFile = "../../api/resources.schema.json"

func validateYAML(s *jsonschema.Schema, text []byte) error {
	documents, err := yamldoc.Read(text, yamldoc.DefaultLimits())
	if err != nil {
		return err
	}
	for _, d := range documents {
		var v any
		if err := json.Unmarshal(yamldoc.AppendJSON(nil, d.Content[0]), &v); err != nil {
			return err
		}
		if err := s.Validate(v); err != nil {
			return err
		}
	}
	return nil
}

func TestResourceSchemaAcceptsShorthands(t *testing.T) {
	t.Parallel()
	s := jsonschema.NewCompiler().MustCompile(resourceSchemaFile)
	const schedule = "kind: schedule, name: 1, expressions: '@daily', "
	for fields, valid := range map[string]bool{
		schedule + "template: {type: a, unique: true}, catch_up: none, jitter: '0'": true,
		schedule + "template: {type: a, tags: [1], metadata: {a: true}, queue: 2}":  true,
		schedule + "template: {type: a, retry: null}, overlap: null, exclude: null": true,
		schedule + "template: {type: a}, catch_up: never":                           false,
		schedule + "template: {type: a, unique: false}":                             false,
		schedule + "template: {type: a, timeout: 5}":                                false,
		schedule + "template: {type: null}":                                         false,
		"kind: type, name: a, description: 1, defaults: {tags: [1]}, retention: 1d": true,
		"kind: namespace, name: a, quotas: null, retention: null":                   true,
		"workflow: a, defaults: {queue: 1}, steps: [{job: echo, tags: [1]}]":        true,
	} {
		if err := validateYAML(s, []byte("{"+fields+"}")); (err == nil) != valid {
			t.Errorf("%s: got the error %v, want valid = %t", fields, err, valid)
		}
	}
}

func TestResourceSchemaAcceptsDocumentedExamples(t *testing.T) {
	t.Parallel()
	s := jsonschema.NewCompiler().MustCompile(resourceSchemaFile)
	example := regexp.MustCompile("(?s)```yaml title=[^\n]*\n((?:kind|name|workflow): .*?)```")
	pages, _ := filepath.Glob("../../docs/*/*.md")
	checked := 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range example.FindAllSubmatch(text, -1) {
			checked++
			if err := validateYAML(s, m[1]); err != nil {
				t.Errorf("%s: %v in\n%s", page, err, m[0])
			}
		}
	}
	if checked < 20 {
		t.Errorf("found only %d examples", checked)
	}
}
