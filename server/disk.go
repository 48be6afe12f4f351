package server

import (
	"context"

	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/server/internal/datadir"
)

// openDiskBudget creates the disk budget. The callbacks may use components that do not exist yet,
// because the callbacks are called only after New has built the whole node.
func (s *Server) openDiskBudget(context.Context) (err error) {
	s.diskBudget, err = disk.New(disk.Config{
		Dir:                   s.dataDir.Path(),
		ScratchDir:            s.dataDir.EntryPath(datadir.ScratchDir),
		ReserveBytes:          s.cfg.DiskReserve,
		MeasureDatabase:       func(ctx context.Context) (disk.DatabaseUsage, error) { return s.stateMachine.DiskUsage(ctx) },
		ShrinkDatabase:        func() error { return s.stateMachine.ShrinkDatabase() },
		DeleteExpendableFiles: func(ctx context.Context, target int64) { s.localBackups.Prune(ctx, target) },
		Log:                   s.log,
		Registerer:            s.metricsRegistry,
	})
	return err
}

// reclaimSpace returns unused database pages to the file system until ctx is cancelled.
func (s *Server) reclaimSpace(ctx context.Context) error {
	disk.Reclaim(ctx, s.stateMachine, s.log)
	return nil
}

// diskLow reports whether the cluster is low on disk space.
func (s *Server) diskLow() bool { return s.raftNode.DiskLevel() != disk.OK }

// diskFullFunc returns a function that reports whether the disk level is Full, or nil if the
// disk budget is disabled.
func (s *Server) diskFullFunc() func() bool {
	if s.cfg.DiskReserve < 0 {
		return nil
	}
	return func() bool { return s.raftNode.DiskLevel() == disk.Full }
}

// maxRetainedLogBytes holds more than an hour of the log at 100 jobs per second.
const maxRetainedLogBytes int64 = 2 << 30

// capToDiskReserve caps limit at one eighth of the disk reserve. The cap is at least 1 MiB. If
// there is no reserve, limit is returned unchanged.
//
// Use it to size temporary or deferred uses of the disk, such as the Raft log or a write buffer.
// The cap lets all of them fit in the reserve together, even on a small disk.
func (s *Server) capToDiskReserve(limit int64) int64 {
	if s.diskBudget.ReserveBytes() == 0 {
		return limit
	}
	return min(limit, max(s.diskBudget.ReserveBytes()/8, mib))
}
