//go:build long

package featuretest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cluster/port"
	"github.com/orrery-io/orrery/fsm/schema"
)

// TestSuggestionsForOtherSchema carries out the advice that a node prints when it encounters data
// from a newer version.
func TestSuggestionsForOtherSchema(t *testing.T) {
	t.Parallel()
	const reconciler = "../../cluster/membership/migration.go"
	source, err := os.ReadFile(reconciler)
	mustSucceed(t, err)
	migration := fmt.Sprintf("../../fsm/schema/migrations/%04d.sql", schema.NewestSupportedVersion+1)
	newer := withProgram(buildPatchedTestBinary(t, map[string]string{
		migration:  "CREATE TABLE added (id INTEGER PRIMARY KEY) STRICT;",
		reconciler: strings.Replace(string(source), "MigrationDelay = time.Hour", "MigrationDelay = time.Second", 1),
	}))
	upgrade := func(in *incident) {
		in.stop(in.nodes...)
		in.overrides = []option{newer}
		in.start(in.nodes...)
		in.nodes[0].testCluster.eventually("the schema is migrated", func() (bool, string) {
			return slices.ContainsFunc(in.nodes, func(n *testNode) bool {
				return strings.Contains(n.stderr.String(), "migrated the schema to a newer version")
			}), ""
		})
		in.submit(in.nodes[0])
	}
	var backup string
	runSuggestionCases(t, []suggestionCase{
		{"database of a newer version", 1, func(in *incident) string {
			upgrade(in)
			return provokeBadFlags(withProgram(""))(in)
		}, "schema version", suggestRestartWith(`with the version that wrote it`)},
		{"joining a newer cluster", 3, func(in *incident) string {
			upgrade(in)
			n := in.nodes[0]
			in.stop(n)
			in.moveAside(n.dataDir)
			return in.startExpectingError(n, withProgram(""))
		}, "schema version", suggestRestartWith(`start it with the version of Orrery that the cluster runs`)},
		{"backup of a newer version", 1, func(in *incident) string {
			upgrade(in)
			n := in.nodes[0]
			backup = filepath.Join(in.t.TempDir(), "backup.db")
			_, err := n.client.Cluster.Backup(timeoutContext(in.t), backup, nil)
			in.must(err)
			in.stop(n)
			in.moveAside(n.dataDir)
			in.overrides = nil
			in.start(n)
			return fmt.Sprint(in.restoreBackupFile(backup))
		}, "schema version", suggestion{`restore it with the version that created it`, func(in *incident, _ []string) {
			in.stop(in.nodes...)
			in.overrides = []option{newer}
			in.start(in.nodes...)
			in.must(in.restoreBackupFile(backup))
		}}},
	})
}

// TestSuggestionForOtherProtocol upgrades one node to a version that cannot talk to the others.
func TestSuggestionForOtherProtocol(t *testing.T) {
	t.Parallel()
	const file, declaration = "../../cluster/port/protocol.go", "const NodeProtocol = %d"
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	newer := withProgram(buildPatchedTestBinary(t, map[string]string{
		file: strings.Replace(string(source), fmt.Sprintf(declaration, port.NodeProtocol), fmt.Sprintf(declaration, port.NodeProtocol+1), 1),
	}))
	runSuggestionCases(t, []suggestionCase{{"one node upgraded", 3, func(in *incident) string {
		n := in.nodes[0]
		in.stop(n)
		in.overrides = []option{newer}
		in.spawn(n)
		n.waitForOutput("node protocol")
		return n.stderr.String()
	}, "node protocol", suggestion{`stop all nodes, then start them all with the newer version`, func(in *incident, _ []string) {
		in.stop(in.nodes...)
		in.start(in.nodes...)
	}}}})
}

// buildPatchedTestBinary builds this test binary with source files added or replaced, and returns its path.
func buildPatchedTestBinary(t *testing.T, contentByFile map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	overlay, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "server.test")
	replacements := map[string]string{}
	for file, content := range contentByFile {
		replacements[file] = filepath.Join(dir, filepath.Base(file))
		writeFile(t, replacements[file], content)
	}
	b, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, overlay, string(b))
	if out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", binary).CombinedOutput(); err != nil {
		t.Fatalf("go test -c: %v\n%s", err, out)
	}
	return binary
}
