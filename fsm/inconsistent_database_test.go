package fsm_test

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/segment"
)

// TestInconsistentDatabaseIsReported corrupts columns that no checksum covers, and checks that both
// verification and backup report the corruption. Otherwise, an operator could take a backup that a
// restore would later reject.
func TestInconsistentDatabaseIsReported(t *testing.T) {
	t.Parallel()
	for _, change := range []string{
		"DELETE FROM key_changes",
		"UPDATE jobs SET tags = '|red|'",
		"UPDATE segments SET types = '|x|'",
	} {
		t.Run(change, func(t *testing.T) {
			h := machinetest.New(t, fsm.Config{})
			h.Machine.SetOnDamage(func(err error) { t.Errorf("OnDamage was called, so the node would discard its database: %v", err) })
			h.SubmitAndCompleteJobs(segment.MinJobsPerSegment)
			h.MustApply(machinetest.IdempotentSubmit("k", "h"))
			h.VerifyAndHash()
			db, err := sql.Open("sqlite", h.Live().DB.Path)
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			machinetest.MustExecSQL(t, db, change)

			path := filepath.Join(t.TempDir(), "backup")
			_, verified := h.Machine.WaitForStateHash(t.Context(), h.MustApply(&command.VerifyState{}).Index)
			_, saved := h.Machine.Backup(t.Context(), path, time.Now(), "v")
			for _, err := range []error{verified, saved} {
				if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != integrity.CodeInconsistent {
					t.Errorf("got error %v, want code CodeInconsistent", err)
				}
			}
			if _, err := os.Stat(path); err == nil {
				t.Error("the failed backup left a file")
			}
		})
	}
}
