package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const repoRoot = "../../.."

func TestMutantsMatchTheSource(t *testing.T) {
	if _, err := mutatedFiles(repoRoot, allMutants, ""); err != nil {
		t.Error(err)
	}
	seen := map[string]bool{}
	for _, m := range allMutants {
		if seen[m.name] {
			t.Errorf("%s: duplicate name", m.name)
		}
		seen[m.name] = true
		if (m.detectingInvariants == "") == (m.testNamePrefix == "") {
			t.Errorf("%s: set either detectingInvariants or testNamePrefix, but not both", m.name)
		}
		if m.testNamePrefix != "" && !hasTest(t, m.testPackage, m.testNamePrefix) {
			t.Errorf("%s: %s has no test that starts with %s", m.name, m.testPackage, m.testNamePrefix)
		}
	}
}

func TestEditMustMatchExactlyOnce(t *testing.T) {
	for name, old := range map[string]string{"missing": "no such words", "ambiguous": "module"} {
		m := mutant{name: "m", sourceEdits: []sourceEdit{{"server/internal/mutants/testdata/twice.txt", old, ""}}}
		if _, err := mutatedFiles(repoRoot, []mutant{m}, ""); err == nil || !strings.Contains(err.Error(), "want exactly once") {
			t.Errorf("%s: got error %v, want an error about the number of matches", name, err)
		}
	}
}

// hasTest reports whether the package declares a test whose name starts with prefix.
func hasTest(t *testing.T, pkg, prefix string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(repoRoot, pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), "\nfunc "+prefix) {
			return true
		}
	}
	return false
}
