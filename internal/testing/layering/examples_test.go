package layering

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// The documentation states that the example agent is small and uses only the
// standard library.
func TestExampleAgentFitsDocumentedLineCount(t *testing.T) {
	packages := regexp.MustCompile(`(?m)^(?:import|from) .*\b(?:orrery|websockets|aiohttp|requests)\b`)
	for name, limit := range map[string]int{"agent.py": 160, "websocket.py": 70} {
		text, err := os.ReadFile(filepath.Join(repoRoot, "examples", "python-agent", name))
		if err != nil {
			t.Fatal(err)
		}
		if n := bytes.Count(text, []byte("\n")); n > limit {
			t.Errorf("examples/python-agent/%s has %d lines, want at most %d as documented", name, n, limit)
		}
		if found := packages.Find(text); found != nil {
			t.Errorf("examples/python-agent/%s imports a third-party package: %s", name, found)
		}
	}
}
