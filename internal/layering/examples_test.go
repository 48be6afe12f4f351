package layering

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// The documentation promises an agent in 150 lines of Python without any package.
func TestExampleAgentFitsDocumentedLineCount(t *testing.T) {
	packages := regexp.MustCompile(`(?m)^(?:import|from) .*\b(?:orrery|websockets|aiohttp|requests)\b`)
	for name, limit := range map[string]int{"agent.py": 150, "websocket.py": 70} {
		text, err := os.ReadFile(filepath.Join(repoRoot, "examples", "python-agent", name))
		if err != nil {
			t.Fatal(err)
		}
		if n := bytes.Count(text, []byte("\n")); n > limit {
			t.Errorf("examples/python-agent/%s has %d lines; the documentation promises %d", name, n, limit)
		}
		if found := packages.Find(text); found != nil {
			t.Errorf("examples/python-agent/%s needs a package: %s", name, found)
		}
	}
}
