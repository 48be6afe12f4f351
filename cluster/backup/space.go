package backup

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// errNoSpace means that a backup was skipped because the database and the log need the remaining
// disk space.
var errNoSpace = errors.New("not enough disk space")

// PruneToFreeSpace deletes automatic backups, oldest first, until their file system has the given
// number of free bytes or no backups are left. It may be called concurrently with Run.
func (s *Service) PruneToFreeSpace(ctx context.Context, target int64) {
	backups, _ := s.listBackups() // the directory may not exist yet
	s.deleteUntilBytesFree(ctx, backups, target)
	_, _ = s.listBackups() // update the status
}

func (s *Service) deleteUntilBytesFree(ctx context.Context, candidates []backupFile, target int64) {
	for _, f := range candidates {
		if free, err := s.cfg.diskFree(s.cfg.Dir); err != nil || free >= target {
			return
		}
		if err := os.Remove(f.path); err != nil {
			continue // already deleted, or not deletable; try the next one
		}
		s.backupsPrunedForSpace.Inc()
		s.cfg.Log.WarnContext(ctx, "deleted an automatic backup to free disk space", obs.Path(f.path))
	}
}

// ensureFreeSpace makes room for a new backup by deleting old backups. It never deletes the latest
// backup, because the new backup may fail. If deleting the older backups would not free enough
// space, it deletes nothing and returns errNoSpace.
func (s *Service) ensureFreeSpace(ctx context.Context) error {
	if s.cfg.RequiredFreeBytes == nil {
		return nil
	}

	backups, err := s.listBackups()
	if err != nil {
		return err
	}
	free, err := s.cfg.diskFree(s.cfg.Dir)
	if err != nil {
		return err
	}

	older := backups[:max(len(backups)-1, 0)]
	for _, f := range older {
		info, err := os.Stat(f.path)
		if err == nil {
			free += info.Size()
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}

	need := s.cfg.RequiredFreeBytes()
	if free < need {
		return errNoSpace
	}
	s.deleteUntilBytesFree(ctx, older, need)
	return nil
}
