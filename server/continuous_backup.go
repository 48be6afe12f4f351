package server

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/cluster/backup"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/orrery-io/orrery/server/internal/datadir"
)

// openShipper sets up the continuous backup. Without BackupTo, the shipper only exports its metrics.
func (s *Server) openShipper(clusterCfg *cluster.Config) (err error) {
	cfg := backup.ShipperConfig{
		Location:    s.cfg.BackupTo,
		EncryptTo:   s.cfg.BackupEncryptTo,
		Interval:    s.cfg.BackupEvery,
		KeepCount:   s.cfg.BackupKeep,
		Machine:     s.stateMachine,
		ScratchDir:  s.dataDir.EntryPath(datadir.ScratchDir),
		DiskReserve: s.diskBudget.ReserveBytes,
		ReadLog: func(first, last uint64, maxBytes int) ([]fsm.Entry, error) {
			return s.raftNode.ReadLog(first, last, maxBytes)
		},
		WriteBackup: func(ctx context.Context, path string, madeAt time.Time) (backupfile.Info, error) {
			return s.localBackups.Write(ctx, path, madeAt)
		},
		BranchIndex:       func() uint64 { return s.backupState().BranchIndex },
		UsedLocation:      s.usedBackupLocation,
		UnmountedVolume:   datadir.UnmountedVolume,
		ConfirmLeadership: s.confirmLeadership,
		IsLocalDisk:       s.isLocalDisk,
		Log:               s.log,
		Registerer:        s.metricsRegistry,
	}

	if cfg.Location != "" {
		isDirectory := !strings.Contains(cfg.Location, "://")
		if isDirectory && isWithin(cfg.Location, s.dataDir.EntryPath(".")) {
			return fmt.Errorf("%w: backup-to: %s is inside the data directory, and would be lost with it; use a bucket or a directory on another disk",
				ErrConfig, cfg.Location)
		}
		cfg.Store, err = objectstore.Open(cfg.Location)
		if err != nil {
			return fmt.Errorf("%w: backup-to: %w", ErrConfig, err)
		}
	}

	s.shipper, err = backup.NewShipper(cfg)
	if err != nil || cfg.Store == nil {
		return err
	}
	s.leaderServiceList = append(s.leaderServiceList, leader.Service{Name: "continuous backup", Lead: s.shipper.Lead})
	clusterCfg.BackupStatus = s.shipper.Status
	return nil
}

// isWithin reports whether path is dir or is below it. It does not follow symbolic links.
func isWithin(path, dir string) bool {
	path, _ = filepath.Abs(path)
	dir, _ = filepath.Abs(dir)
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// isLocalDisk reports whether dir is on the data directory's file system, or on the root file system,
// which is where an empty mount point usually is.
func (s *Server) isLocalDisk(dir string) bool {
	return datadir.SameFileSystem(dir, s.dataDir.EntryPath(".")) || datadir.SameFileSystem(dir, "/")
}

func (s *Server) backupState() datadir.BackupState {
	return s.dataDir.BackupState(s.stateMachine.ClusterID())
}

func (s *Server) usedBackupLocation() bool { return s.backupState().Location == s.cfg.BackupTo }

// recordBackupLocation waits until the leader has a backup, and stores that fact. If this node later
// leads and finds the location empty, it can tell a missing mount from a new backup.
func (s *Server) recordBackupLocation(ctx context.Context) {
	if s.cfg.BackupTo == "" {
		return
	}

	hasBackup := func(m api.Member) bool {
		return m.Backup != nil && m.Backup.Location == s.cfg.BackupTo && m.Backup.Index > 0
	}
	for !s.usedBackupLocation() && ctxutil.Sleep(ctx, time.Second) {
		members, _ := s.raftNode.Members(ctx) // the loop retries
		if !slices.ContainsFunc(members, hasBackup) || s.stateMachine.ClusterID() == "" {
			continue
		}

		state := s.backupState()
		state.Location = s.cfg.BackupTo
		if err := s.dataDir.SetBackupState(state); err != nil {
			s.log.WarnContext(ctx, "node.json could not be updated; retrying", obs.Err(err))
		}
	}
}

// runContinuousBackup runs on every node, although the leader's service does the regular uploads. This
// function only records the backup's location, and uploads the last entries when ctx ends. By then, the
// node has stopped serving clients and agents, but has not resigned.
func (s *Server) runContinuousBackup(ctx context.Context) error {
	s.recordBackupLocation(ctx)
	<-ctx.Done()
	s.shipper.Flush(context.WithoutCancel(ctx))
	return nil
}
