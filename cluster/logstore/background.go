package logstore

import (
	"runtime"

	"github.com/hashicorp/raft"
)

// A leader replicates entries while it is still writing them. Raft starts replication only when
// StoreLogs returns, so StoreLogs returns early, and Raft treats the entries as stored. The Store keeps
// two of the rules that make this safe (docs/decisions/0054-raft-assumptions.md):
//   - Every other write waits for the background write. A former leader stores the new term before it
//     responds to the new leader, so it never acknowledges an entry that is not on its disk.
//   - Reads include the entries. A follower that has them would otherwise conclude that the leader
//     has lost them.
//
// The third rule is the caller's: no follower's acknowledgment may reach Raft before AwaitWritten returns.

// backgroundWrite is a write of entries that continues after StoreLogs has returned.
type backgroundWrite struct {
	logs []*raft.Log
	done chan struct{}
	err  error // set before done is closed
}

func (w *backgroundWrite) firstIndex() uint64 { return w.logs[0].Index }
func (w *backgroundWrite) lastIndex() uint64  { return w.logs[len(w.logs)-1].Index }

// mayWriteInBackground reports whether StoreLogs may return before logs are on disk.
//
// A node with a slow disk must be able to hand over leadership. Raft allows a transfer only one election
// timeout, which a background write could use up. After a blocking write, that time starts with an idle disk.
func (s *Store) mayWriteInBackground(logs []*raft.Log) bool {
	return s.cfg.CommitNeedsFollower != nil && s.cfg.CommitNeedsFollower(logs) && !s.DiskSpeed().Slow
}

func (s *Store) writeInBackground(logs []*raft.Log) {
	w := &backgroundWrite{logs: logs, done: make(chan struct{})}
	s.background.Store(w)
	go func() {
		defer close(w.done)
		if err := s.writeEntries(logs); err != nil {
			w.err = s.failNode("write the log", err)
			return
		}
		s.background.Store(nil)
	}()
}

// IsWritingInBackground reports whether the log has entries that are not on disk.
func (s *Store) IsWritingInBackground() bool { return s.background.Load() != nil }

// AwaitWritten waits until the log's entries up to index are on disk. It returns an error if the write
// has failed, in which case the node is stopping.
func (s *Store) AwaitWritten(index uint64) error {
	w := s.background.Load()
	if w == nil || index < w.firstIndex() {
		return nil
	}
	<-w.done
	return w.err
}

// AwaitAllWritten is like AwaitWritten for the whole log.
func (s *Store) AwaitAllWritten() error { return s.AwaitWritten(s.LastPosition().Index) }

// BackgroundWriteError returns the error of a background write that has failed. It does not wait.
func (s *Store) BackgroundWriteError() error {
	w := s.background.Load()
	if w == nil {
		return nil
	}
	select {
	case <-w.done:
		return w.err
	default:
		return nil
	}
}

// finishBackgroundWrite waits for a background write. If the write has failed, it terminates the calling
// goroutine, for the same reason as failNodeOnStorageError.
func (s *Store) finishBackgroundWrite() {
	if s.AwaitAllWritten() != nil {
		runtime.Goexit()
	}
}

// readStored reads an entry from the background write or the backend.
func (s *Store) readStored(index uint64, l *raft.Log) error {
	w := s.background.Load()
	if w == nil || index < w.firstIndex() || index > w.lastIndex() {
		return s.Backend.GetLog(index, l)
	}
	*l = *w.logs[index-w.firstIndex()]
	return nil
}

// LastIndex implements raft.LogStore. It includes the entries of a background write.
func (s *Store) LastIndex() (uint64, error) {
	if w := s.background.Load(); w != nil {
		return w.lastIndex(), nil
	}
	return s.Backend.LastIndex()
}
