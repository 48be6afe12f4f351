//go:build long

package cli

import (
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/fsm/backupfile"
)

func TestRestoreWarnsAndOffersPause(t *testing.T) {
	t.Parallel()
	source, f := newRecoveryFixture(t), newFixture(t)
	f.stubResponse("GET /v1/cluster", 200, threeNodeClusterJSON)
	f.stubMux.HandleFunc("POST /v1/cluster/restore", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"paused":%t}`, r.URL.Query().Get("paused") == "true")
	})
	expect := func(answer string, warned, paused bool, flags ...string) {
		t.Helper()
		for _, args := range [][]string{{"restore"}, {"cluster", "recover", "--data", filepath.Join(t.TempDir(), "d"), "--from-backup"}} {
			f.stdin = strings.NewReader(answer)
			code, out, errs := f.runCLI(slices.Concat(args, []string{source.backup}, flags)...)
			if code != 0 || strings.Contains(errs, "retention will delete") != warned || strings.Contains(out, clusterPausedText) != paused {
				t.Errorf("%v %v with answer %q: exit code %d\n%s%s", args, flags, answer, code, out, errs)
			}
		}
	}
	setAge := func(age time.Duration) {
		source.must(backupfile.Decompress(t.Context(), source.backup, func(int64) error { return nil }))
		source.must(backupfile.EditInTx(t.Context(), source.backup, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(t.Context(), "UPDATE meta SET last_time = ?", time.Now().Add(-age).UnixMilli())
			return err
		}))
		_, err := backupfile.Compress(t.Context(), source.backup)
		source.must(err)
	}
	setAge(time.Hour)
	expect("y", false, false)
	setAge(25 * time.Hour)
	expect("p", true, true)
	expect("y", false, true, "--paused")
}
