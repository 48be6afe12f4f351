package backupfile

import (
	"context"
	"errors"
	"os"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sys/scratch"
)

// ReadSettings returns the cluster settings in a backup and the time of its last change, without
// verifying the file. A compressed backup needs space for its content in the temporary directory.
func ReadSettings(ctx context.Context, path string) (_ *model.Settings, lastChange job.Time, err error) {
	src, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	defer src.Close()

	if _, compressed := readFrameHeader(src, 0); compressed {
		dir, remove, err := scratch.Dir()
		if err != nil {
			return nil, 0, err
		}
		defer remove()

		dst, err := os.CreateTemp(dir, "backup")
		if err != nil {
			return nil, 0, err
		}
		path = dst.Name()
		checkSpace := func(n int64) error { return CheckFreeSpace(path, n, 0) }
		if err := errors.Join(decompressTo(ctx, dst, src, checkSpace), dst.Close()); err != nil {
			return nil, 0, err
		}
	}

	db := database.OpenImmutable(path)
	defer db.Close()
	row, _, err := database.ReadDoc[model.SettingsRow](ctx, db, "SELECT doc FROM settings WHERE name = ?", record.SettingsKey)
	if err == nil {
		err = db.QueryRowContext(ctx, "SELECT last_time FROM meta").Scan(&lastChange)
	}
	if err != nil {
		return nil, 0, errDamagedBackup(ctx, err)
	}
	return row.EffectiveSettings(), lastChange, nil
}
