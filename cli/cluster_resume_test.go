//go:build long

package cli

import (
	"database/sql"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestRestoreWarnsAndOffersPause(t *testing.T) {
	t.Parallel()
	f := newRecoveryFixture(t)
	expect := func(answer string, warned, paused bool, flags ...string) {
		t.Helper()
		for _, args := range [][]string{{"restore"}, {"cluster", "recover", "--data", filepath.Join(t.TempDir(), "d"), "--from-backup"}} {
			var out testenv.LogBuffer
			env := Env{In: strings.NewReader(answer), Out: &out, Err: &out, Getenv: func(k string) string { return f.env[k] }}
			code := Run(t.Context(), env, slices.Concat(args, []string{f.backup}, flags))
			if code != 0 || strings.Contains(out.String(), "retention will delete") != warned || strings.Contains(out.String(), clusterPausedText) != paused {
				t.Errorf("%v %v with answer %q: exit code %d\n%s", args, flags, answer, code, &out)
			}
		}
	}
	setAge := func(age time.Duration) {
		f.must(backupfile.Decompress(t.Context(), f.backup, func(int64) error { return nil }))
		f.must(backupfile.EditInTx(t.Context(), f.backup, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(t.Context(), "UPDATE meta SET last_time = ?", time.Now().Add(-age).UnixMilli())
			return err
		}))
		_, err := backupfile.Compress(t.Context(), f.backup)
		f.must(err)
	}
	f.withNode(f.dataDir, func() {
		setAge(time.Hour)
		expect("y", false, false)
		setAge(25 * time.Hour)
		expect("p", true, true)
		expect("y", false, true, "--paused")
		f.expectExit(exit.OK, "orrery cluster resume", "job", "explain", "1")
	})
}
