package backup

import (
	"os"
	"time"
)

// maxReuses is the number of consecutive backups that may be skipped while the database is
// unchanged. It is limited because taking a backup also detects corruption, and replaces a file that
// may have been damaged.
const maxReuses = 6

// writtenBackup describes the last backup that this process wrote. It is immutable.
type writtenBackup struct {
	backupFile
	changeIndex uint64 // Config.LastChangeIndex before the backup started
	reuses      int
	currentAt   time.Time // when the backup was last known to match the database
}

// reuseBackup reports whether the last backup can stand in for the one that is due.
func (s *Service) reuseBackup() bool {
	last := s.lastWritten.Load()
	if last == nil || last.reuses == maxReuses || last.changeIndex != s.cfg.LastChangeIndex() {
		return false
	}
	if _, err := os.Stat(last.path); err != nil {
		return false
	}
	next := *last
	next.reuses, next.currentAt = last.reuses+1, s.cfg.Clock.Now()
	s.lastWritten.Store(&next)
	return true
}
