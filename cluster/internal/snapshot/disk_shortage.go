package snapshot

import (
	"errors"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/internal/overload/disk"
)

// diskShortageTTL is how long a disk shortage is still reported after the last failed attempt to
// send or receive a snapshot. The TTL is longer than Raft's longest retry delay, so the report
// stays active while Raft keeps retrying and failing.
const diskShortageTTL = 30 * time.Second

// diskShortage records that a snapshot did not fit on this node's disk.
type diskShortage struct {
	message    string
	recordedAt time.Time
}

// DiskShortageMessage returns a message if this node lacks the disk space to send or receive a
// snapshot. The message describes the cause and the remedy. If there is no shortage, the result is
// "".
func (s *Store) DiskShortageMessage() string {
	if last := s.lastDiskShortage.Load(); last != nil && time.Since(last.recordedAt) < diskShortageTTL {
		return last.message
	}
	return ""
}

// recordCopyResult updates the disk shortage report after an attempt to copy the database for a
// follower. A lack of disk space sets the report, and a successful copy clears it. Other errors
// leave the report unchanged.
func (s *Store) recordCopyResult(err error) {
	if spaceErr, ok := errors.AsType[*disk.CopySpaceError](err); ok {
		s.recordShortage(fmt.Sprintf("a follower cannot catch up, because this node has no disk space for the snapshot (%d MiB free, %d MiB needed)",
			spaceErr.FreeBytes>>20, disk.CeilMiB(spaceErr.WriteBytes+spaceErr.MinFreeBytes)))
	} else if err == nil {
		s.lastDiskShortage.Store(nil)
	}
}

// recordReceiveError records a disk shortage if err means that an incoming snapshot did not fit on
// the disk. It ignores other errors. The "written" parameter is the number of snapshot bytes that
// were stored before the error.
func (s *Store) recordReceiveError(err error, written int64) {
	if spaceErr, ok := errors.AsType[*disk.CopySpaceError](err); ok {
		s.recordShortage(fmt.Sprintf("this node cannot catch up, because it has no disk space for the leader's snapshot (there was room for only %d MiB)",
			max(written+spaceErr.FreeBytes-spaceErr.MinFreeBytes, 0)>>20))
	}
}

func (s *Store) recordShortage(cause string) {
	s.lastDiskShortage.Store(&diskShortage{
		message:    cause + "; add disk space on this node, or delete runs and finished jobs to make the snapshot smaller",
		recordedAt: time.Now(),
	})
}
