package fsm

import "strconv"

// SQLite syncs its write-ahead log when that has so many pages, and moves them into the database.
// Meanwhile the disk holds up the log of Raft, and all nodes come to that point together. Even a few
// jobs fill it within seconds, because every flush adds the same pages again: so a quiet node
// syncs little at a time, which nobody notices. A busy one saves more by doing it seldom
// (docs/performance.md).
const (
	idleCheckpointPages = 250
	busyCheckpointPages = 4000
)

// paceCheckpoints sets when the next checkpoint is due. It runs inside the connection's Raw.
func (s *store) paceCheckpoints(busy bool) error {
	pages := idleCheckpointPages
	if busy {
		pages = busyCheckpointPages
	}
	if pages == s.walPages {
		return nil
	}
	s.walPages = pages
	return s.execRaw("PRAGMA wal_autocheckpoint = " + strconv.Itoa(pages))
}
