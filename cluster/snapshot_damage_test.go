package cluster

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/fsm/database"
)

func TestDamagedLeaderHandsOver(t *testing.T) {
	t.Parallel()
	dropIndex := func(t *testing.T, path string) {
		db, err := sql.Open("sqlite", path)
		mustSucceed(t, err)
		defer db.Close()
		_, err = db.ExecContext(t.Context(), "DROP INDEX jobs_correlation")
		mustSucceed(t, err)
	}
	for name, tt := range map[string]struct {
		damage       func(t *testing.T, path string)
		damagedNodes int
		wantCatchUp  bool
	}{
		"row":            {flipBitInJobRow, 1, true},
		"schema":         {dropIndex, 1, true},
		"no intact node": {flipBitInJobRow, 2, false},
	} {
		runSynctestCase(t, name, func(t *testing.T) {
			c := newDBCluster(t, 3, 0, withShortLog)
			c.submitJob(t, 0, "1")
			c.compactLogs(t)
			leader := c.awaitLeaderIndex(t)
			lost := (leader + 2) % 3
			c.stop(t, lost)
			mustSucceed(t, os.RemoveAll(filepath.Join(c.dataDirs[lost], "db")))
			for i := range tt.damagedNodes {
				g, err := database.CurrentGeneration(filepath.Join(c.dataDirs[(leader+i)%3], "db"))
				mustSucceed(t, err)
				tt.damage(t, g.DatabasePath())
			}
			c.start(t, lost)
			time.Sleep(damagedCopyBackoff / 2)
			if applied, _ := c.node(lost).cfg.Machine.AppliedPosition(); (applied > 0) != tt.wantCatchUp {
				t.Errorf("the empty node is at index %d, want it to catch up: %t", applied, tt.wantCatchUp)
			}
			c.submitJob(t, leader, "2")
		})
	}
}
