package server

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler/health"
)

// openHealthChecker creates the health checker. It needs the Raft node, so a leader service must read
// s.healthChecker only after the node has started.
func (s *Server) openHealthChecker(context.Context) error {
	cfg := health.Config{
		NodeID:       s.ID(),
		Machine:      s.stateMachine,
		Cluster:      s.raftNode,
		Definitions:  s.workflowDefinitionCache,
		LocalStatus:  s.nodeStatus,
		CheckChannel: s.checkChannel,
		KeyUsage:     s.agentRelay.KeyUsage,
		ClusterCAIDs: s.secrets.ClusterCAIDs,
	}
	if s.peerNetwork != nil {
		cfg.CallNode = s.peerNetwork.Mesh().Call
	}

	s.healthChecker = health.New(cfg)
	if s.peerNetwork != nil {
		s.peerNetwork.Mesh().Handle(health.StatusMethod, s.healthChecker.ServeStatus)
	}
	return s.metricsRegistry.Register(s.healthChecker)
}

func (s *Server) nodeStatus() health.NodeStatus {
	backups := s.localBackups.Status()
	status := health.NodeStatus{
		CreatedAt:           job.TimeOf(s.dataDir.CreatedAt()),
		DiskFreeBytes:       s.diskBudget.FreeBytes(),
		DiskRunningLow:      s.diskBudget.RunningLow(),
		BackupInterval:      job.DurationOf(backups.Interval),
		LastBackup:          job.TimeOf(backups.Newest),
		BackupError:         backups.LastError,
		BackupStarting:      backups.Starting,
		SecretKeyIDs:        append([]string{}, s.secrets.Keys.IDs()...),
		ClockSkew:           s.clock.Skew(),
		LastEviction:        s.retention.LastEviction(),
		ContinuousBackup:    *s.shipper.Status(),
		BackupDamage:        s.shipper.Damage(),
		BackupOnLocalDisk:   s.shipper.OnLocalDisk(),
		Handlers:            s.scheduler.HandlerStatuses(),
		ContestedAgentIDs:   s.scheduler.ContestedAgentIDs(),
		DeclarationProblems: s.scheduler.DeclarationProblems(),
		LockCycles:          s.scheduler.LockCycles(),
		ContendedLocks:      s.scheduler.ContendedLocks(),
	}

	status.DatabaseBytes, status.SizeLimitUnmet = s.retention.SizeStatus()
	status.DatabaseDamage = s.stateMachine.Damage()
	if s.secrets.Certificate != nil {
		status.CertificateExpiry = job.TimeOf(s.secrets.Certificate.Expiry())
	}
	return status
}
