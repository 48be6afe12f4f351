//go:build long

package cli

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestRestoreAndRebuildPauseByDefault(t *testing.T) {
	t.Parallel()
	f := newRecoveryFixture(t)
	expect := func(paused bool, flags ...string) {
		t.Helper()
		for _, args := range [][]string{{"restore"}, {"cluster", "recover", "--data", filepath.Join(t.TempDir(), "d"), "--from-backup"}} {
			var out testenv.LogBuffer
			env := Env{In: strings.NewReader("y"), Out: &out, Err: &out, Getenv: func(k string) string { return f.env[k] }}
			code := Run(t.Context(), env, slices.Concat(args, []string{f.backup}, flags))
			if code != 0 || strings.Contains(out.String(), clusterPausedText) != paused {
				t.Errorf("%v %v: exit code %d\n%s", args, flags, code, &out)
			}
		}
	}
	f.withNode(f.dataDir, func() {
		expect(false, "--paused=false")
		expect(true)
		f.expectExit(exit.OK, "orrery cluster resume", "job", "explain", "1")
	})
}
