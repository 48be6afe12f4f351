package layering

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestOneInterpreterPerLanguage checks that CEL, JSON Schema and YAML are each interpreted in only
// one package, which enforces the limits for that language.
func TestOneInterpreterPerLanguage(t *testing.T) {
	entryPoints := map[string][]string{
		"internal/lang/expression": {"cel.NewEnv(", "cel.NewCustomEnv(", `cel-go/parser"`, `cel-go/checker"`, `cel-go/interpreter"`},
		"internal/lang/schema":     {"jsonschema.NewCompiler("},
		"internal/text/yamldoc":    {"yaml.NewDecoder(", "yaml.Unmarshal(", "yaml.AliasNode", `"!!merge"`, ".ShortTag("},
	}
	used := make(map[string]bool)
	for _, p := range listPackages(t) {
		for _, file := range p.GoFiles {
			text, err := os.ReadFile(filepath.Join(p.Dir, file))
			if err != nil {
				t.Fatal(err)
			}
			for owner, calls := range entryPoints {
				i := slices.IndexFunc(calls, func(call string) bool { return bytes.Contains(text, []byte(call)) })
				if i >= 0 && p.relativePath() != owner {
					t.Errorf("%s/%s contains %s; use %s, which enforces the limits", p.relativePath(), file, calls[i], owner)
				} else if i >= 0 {
					used[owner] = true
				}
			}
		}
	}
	if len(used) != len(entryPoints) {
		t.Errorf("only the patterns for %v match in their own package; update the other patterns", used)
	}
}
