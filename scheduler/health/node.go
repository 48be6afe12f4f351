package health

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/wallclock"
)

// StatusMethod is the name of the RPC that [Checker.ServeStatus] handles.
const StatusMethod = "health.status"

const (
	// maxApplyDelay is how long a node may take to apply a committed entry without counting as lagging.
	maxApplyDelay = 2 * time.Second
	// maxBackupDelay is how late a backup may be. It allows for one retry.
	maxBackupDelay = 2 * job.Hour
	// maxBackupLag is how far the continuous backup may be behind.
	maxBackupLag = 10 * job.Second
)

// NodeStatus holds the facts that only a node itself knows. It is part of the node protocol.
type NodeStatus struct {
	// CreatedAt is when the node's data directory was created.
	CreatedAt     job.Time `json:"created_at,omitzero"`
	DiskFreeBytes int64    `json:"disk_free_bytes"`
	// DiskRunningLow is true if the free space is near or below the level at which work is rejected.
	DiskRunningLow bool `json:"disk_running_low"`
	// DatabaseBytes is the used size of the database. SizeLimitUnmet is true if it exceeds the limit
	// and nothing more can be removed. Only the leader sets these fields.
	DatabaseBytes  int64 `json:"database_bytes,omitempty"`
	SizeLimitUnmet bool  `json:"size_limit_unmet,omitempty"`
	// DatabaseDamage describes damage that the node has found in its own database, or is "".
	DatabaseDamage string `json:"database_damage,omitempty"`
	// LastEviction is when the node, as the leader, last removed finished work because of the limit.
	LastEviction job.Time `json:"last_eviction,omitzero"`
	// BackupInterval is zero if automatic backups are disabled. LastBackup is zero if there is none.
	BackupInterval job.Duration `json:"backup_interval,omitzero"`
	LastBackup     job.Time     `json:"last_backup,omitzero"`
	// BackupError is the error of the latest attempt, or "".
	BackupError string `json:"backup_error,omitempty"`
	// BackupStarting is true if the node has just started and has not finished a backup attempt yet.
	BackupStarting bool `json:"backup_starting,omitempty"`
	// ContinuousBackup has no location if the node runs without --backup-to.
	ContinuousBackup api.BackupStatus `json:"continuous_backup,omitzero"`
	// BackupDamage describes a recent loss of objects from the continuous backup. Only the leader sets it.
	BackupDamage string `json:"backup_damage,omitempty"`
	// BackupOnLocalDisk is true if the continuous backup would be lost with the node. Only the leader sets it.
	BackupOnLocalDisk bool `json:"backup_on_local_disk,omitempty"`
	// ClockSkew is how far the system clock is ahead of the cluster's time, or zero if they agree.
	ClockSkew time.Duration `json:"clock_skew,omitzero"`
	// CertificateExpiry is zero without TLS.
	CertificateExpiry job.Time `json:"certificate_expiry,omitzero"`
	// SecretKeyIDs identifies the node's secrets keys, starting with the one that encrypts. It is empty
	// if the node has no key, and nil if the node's version does not report its keys.
	SecretKeyIDs []string `json:"secret_key_ids,omitzero"`
	// Handlers lists the handlers with problems, by stored namespace. Only the leader sets it.
	Handlers map[string][]api.HandlerStatus `json:"handlers,omitempty"`
	// ContestedAgentIDs holds when a second process started to wait for each agent's ID. Only the leader sets it.
	ContestedAgentIDs map[model.Key]job.Time `json:"contested_agent_ids,omitempty"`
	// DeclarationProblems lists the tasks whose agents disagree or declare invalid options. Only the leader sets it.
	DeclarationProblems []model.DeclarationProblem `json:"declaration_problems,omitempty"`
	// LockCycles lists the jobs that wait for each other's locks. Only the leader sets it.
	LockCycles []model.LockCycle `json:"lock_cycles,omitempty"`
	// ContendedLocks lists the locks that jobs wait for while their holders are between attempts. Only the leader sets it.
	ContendedLocks []model.ContendedLock `json:"contended_locks,omitempty"`
	// Channels is set by the Checker, and only on the leader.
	Channels *channelReport `json:"channels,omitempty"`
}

type statusReply struct {
	NodeStatus
	// CaughtUp is true if the node applied the requested log index within maxApplyDelay.
	CaughtUp bool `json:"caught_up"`
}

// ServeStatus handles StatusMethod. The request is a log index in JSON.
func (c *Checker) ServeStatus(ctx context.Context, _ string, body []byte) ([]byte, error) {
	var index uint64
	if err := json.Unmarshal(body, &index); err != nil {
		return nil, fmt.Errorf("decode the status request: %w", err)
	}
	reply := c.localStatus(ctx, index)
	reply.Channels = c.reportChannels()
	return json.Marshal(reply)
}

func (c *Checker) localStatus(ctx context.Context, index uint64) *statusReply {
	ctx, cancel := context.WithTimeout(ctx, maxApplyDelay)
	defer cancel()
	return &statusReply{CaughtUp: c.cfg.Machine.WaitApplied(ctx, index) == nil, NodeStatus: c.cfg.LocalStatus()}
}

// fetchStatus returns a member's status, or nil if the request fails.
func (c *Checker) fetchStatus(ctx context.Context, node string, index uint64) *statusReply {
	if node == c.cfg.NodeID {
		return c.localStatus(ctx, index)
	}
	if c.cfg.CallNode == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()

	body, err := c.cfg.CallNode(ctx, node, StatusMethod, fmt.Append(nil, index))
	if err != nil {
		return nil
	}
	var reply statusReply
	if err := json.Unmarshal(body, &reply); err != nil {
		return nil
	}
	return &reply
}

func (f *clusterFindings) checkDisk(member *api.Member, status *NodeStatus) {
	found := api.Condition{
		Kind:          api.ConditionDiskLow,
		Severity:      api.SeverityWarning,
		Node:          member.ID,
		DiskFreeBytes: status.DiskFreeBytes,
		Cause: fmt.Sprintf("Node %s has only %s of free disk space. New jobs will be rejected if the disk keeps filling.",
			member.ID, textutil.FormatBytes(status.DiskFreeBytes)),
		Fix: "Add disk space. If you no longer need finished jobs, runs or artifacts, delete them, or lower retention_size or the retention periods that `orrery settings` lists.",
	}
	if member.DiskProblem != "" {
		found.Severity = api.SeverityCritical
		found.Cause = fmt.Sprintf("Node %s has too little disk space for new work: %s.", member.ID, member.DiskProblem)
	}
	if member.DiskProblem != "" || status.DiskRunningLow {
		f.add(found)
	}
}

func (f *clusterFindings) checkSizeLimit(s *NodeStatus) {
	limit := f.settings.RetentionBytes
	if !s.SizeLimitUnmet || limit == model.SettingOff || s.DatabaseBytes <= limit {
		return
	}
	f.add(api.Condition{
		Kind:     api.ConditionSizeLimitExceeded,
		Severity: api.SeverityWarning,
		Cause: fmt.Sprintf("The retention_size limit of %s cannot be met: the database uses %s, and no more finished work can be removed.",
			textutil.FormatBytes(limit), textutil.FormatBytes(s.DatabaseBytes)),
		Fix: "Raise retention_size, reduce the backlog, or lower idempotency_key_lifetime or event_feed_size. `orrery settings` lists the current values.",
	})
}

func (f *clusterFindings) checkEvictions() {
	var last job.Time
	for _, s := range f.statusByNode {
		if s != nil {
			last = max(last, s.LastEviction)
		}
	}
	if last == 0 || f.now.Sub(last) > f.settings.HealthWindow {
		return
	}
	f.add(api.Condition{
		Kind:     api.ConditionHistoryEvicted,
		Severity: api.SeverityWarning,
		Cause: fmt.Sprintf("The database reached retention_size, so finished work was evicted before its retention ended, most recently %s ago.",
			f.age(last)),
		Fix: "Raise retention_size if the disks have room, or shorten the retention of the work that you need least. `orrery settings` lists the current values.",
	})
}

func (f *clusterFindings) checkBackups(node string, status *NodeStatus) {
	due := cmp.Or(status.LastBackup, status.CreatedAt).Add(status.BackupInterval)
	tolerance := min(status.BackupInterval, maxBackupDelay) + f.settings.HealthGrace
	if status.BackupInterval == 0 || f.now.Sub(due) < tolerance {
		return
	}
	if status.BackupStarting {
		f.skip(api.ConditionBackupStale)
		return
	}

	found := api.Condition{
		Kind:     api.ConditionBackupStale,
		Severity: api.SeverityWarning,
		Node:     node,
		Cause:    "Node " + node + " has no automatic backup.",
		Fix:      "Make sure that the node's backups directory is writable and has enough space. The node retries within an hour. Until then, take a backup with `orrery backup orrery-backup.db`.",
	}
	if status.LastBackup != 0 {
		found.Since = due
		found.Cause = fmt.Sprintf("The newest automatic backup of node %s is %s old, but one is due every %s.",
			node, f.age(status.LastBackup), status.BackupInterval)
	}
	if status.BackupError != "" {
		found.Cause += " The last attempt failed: " + withPeriod(status.BackupError)
	}
	f.add(found)
}

// checkContinuousBackup names no node in its condition, so that the condition survives a failover.
func (f *clusterFindings) checkContinuousBackup(leader string) {
	status := f.statusByNode[leader]
	if status == nil {
		return
	}
	backup, damage := status.ContinuousBackup, status.BackupDamage

	found := api.Condition{
		Kind:     api.ConditionBackupLagging,
		Severity: api.SeverityWarning,
		Fix:      "Check the location, and the leader's credentials and connection to it. The backup then catches up by itself.",
	}
	mismatch := f.describeBackupMismatch(leader, backup.Location)
	switch {
	case backup.Error != "":
		found.Cause = fmt.Sprintf("The continuous backup to %s is failing on node %s, and is %s behind: %s",
			backup.Location, leader, backup.Lag.Short(), withPeriod(backup.Error))
	case backup.Location != "" && backup.Index == 0:
		found.Cause = fmt.Sprintf("The continuous backup to %s has been waiting for a full copy of the database for %s.",
			backup.Location, backup.Lag.Short())
	case backup.Lag > maxBackupLag:
		found.Cause = fmt.Sprintf("The continuous backup to %s is %s behind.", backup.Location, backup.Lag.Short())
	case mismatch != "":
		found.Cause = mismatch
		found.Fix = "Start every node with the same --backup-to."
	case damage != "":
		found.Cause = fmt.Sprintf("The continuous backup to %s is up to date, but was damaged in the last hour: %s",
			backup.Location, withPeriod(damage))
		found.Fix = "Find out what changed the location, such as a lifecycle rule. `orrery backup ls` lists the times that you can still restore."
	default:
		return
	}

	grace := f.settings.HealthGrace
	// The grace period counts from the first check that saw the problem. Checks can run on demand, so
	// that check may come late. Skip the period if the problem is evidently older.
	if backup.Lag > maxBackupLag+grace || damage != "" {
		grace = 0
	}
	f.addAfter(grace, found)
}

// checkBackupDisk gives its condition a separate ID, so that it cannot hide a failing backup from alerts.
func (f *clusterFindings) checkBackupDisk(leader string) {
	if s := f.statusByNode[leader]; s != nil && s.BackupOnLocalDisk {
		f.add(api.Condition{
			ID:       api.ConditionBackupLagging + "/local_disk",
			Kind:     api.ConditionBackupLagging,
			Severity: api.SeverityWarning,
			Cause: fmt.Sprintf("The continuous backup to %s is on the data or root file system of node %s, and would be lost with that node.",
				s.ContinuousBackup.Location, leader),
			Fix: "Mount the backup's volume there, or set --backup-to to a bucket.",
		})
	}
}

func (f *clusterFindings) describeBackupMismatch(leader, location string) string {
	for _, node := range slices.Sorted(maps.Keys(f.statusByNode)) {
		status := f.statusByNode[node]
		if status == nil || status.ContinuousBackup.Location == location {
			continue
		}
		if location == "" {
			return fmt.Sprintf("The continuous backup to %s has stopped, because the leader, node %s, runs without --backup-to.",
				status.ContinuousBackup.Location, leader)
		}
		return fmt.Sprintf("The continuous backup to %s will stop if node %s becomes the leader, because its --backup-to differs.",
			location, node)
	}
	return ""
}

func (f *clusterFindings) checkCertificate(node string, expiry job.Time) {
	left, notice := expiry.Sub(f.now), f.settings.HealthCertificateNotice
	if expiry == 0 || left > notice {
		return
	}

	found := api.Condition{
		Kind:              api.ConditionCertificateExpiring,
		Severity:          api.SeverityWarning,
		Node:              node,
		CertificateExpiry: expiry,
		Cause:             fmt.Sprintf("The TLS certificate of node %s expires in %s, at %s.", node, left.Short(), expiry),
		Fix:               "Replace the node's --tls-cert and --tls-key files. The node reloads them without a restart.",
	}
	if left < notice/7 { // for example, the last two days of a two-week notice
		found.Severity = api.SeverityCritical
	}
	if left <= 0 {
		found.Cause = fmt.Sprintf("The TLS certificate of node %s expired at %s.", node, expiry)
	}
	f.add(found)
}

// describeMissingKey describes a secrets key that a node needs but lacks. It returns "" if there is none.
func (f *clusterFindings) describeMissingKey(node string) string {
	status := f.statusByNode[node]
	if status == nil || status.SecretKeyIDs == nil {
		return ""
	}

	for _, id := range f.storedKeyIDs {
		if !slices.Contains(status.SecretKeyIDs, id) {
			return fmt.Sprintf("Node %s lacks the secrets key %s, so it cannot decrypt some stored secrets. Jobs that need them fail while it is the leader.",
				node, id)
		}
	}

	for _, other := range slices.Sorted(maps.Keys(f.statusByNode)) {
		peer := f.statusByNode[other]
		if peer == nil || len(peer.SecretKeyIDs) == 0 {
			continue
		}
		if id := peer.SecretKeyIDs[0]; !slices.Contains(status.SecretKeyIDs, id) {
			return fmt.Sprintf("Node %s lacks the secrets key %s, with which node %s encrypts new secrets.", node, id, other)
		}
	}
	return ""
}

// storedKeyIDs returns the IDs of the keys that the stored secrets are encrypted with.
func (c *Checker) storedKeyIDs() []string {
	ids := map[string]bool{}
	for _, s := range c.cfg.Machine.Secrets() {
		ids[s.KeyID] = true
	}
	return slices.Sorted(maps.Keys(ids))
}

func (f *clusterFindings) checkClock(node string, skew time.Duration) {
	if skew == 0 {
		return
	}

	direction := "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	f.add(api.Condition{
		Kind:     api.ConditionClockSkew,
		Severity: api.SeverityWarning,
		Node:     node,
		Cause: fmt.Sprintf("The system clock of node %s is %s %s the cluster's time, so the node is ignoring it.",
			node, job.DurationOf(skew.Abs().Round(time.Second)), direction),
		Fix: fmt.Sprintf("Check the time synchronization of every node. The cluster accepts a new time once a majority of nodes has shown it for %s.",
			wallclock.SettleTime),
	})
}

// checkClockReset reports for one health window that the cluster's time went back.
func (f *clusterFindings) checkClockReset(reset model.TimeRange) {
	if reset.Through == 0 || f.now.Sub(reset.From) >= f.settings.HealthWindow {
		return
	}
	f.add(api.Condition{
		Kind:     api.ConditionClockSkew,
		Severity: api.SeverityWarning,
		Since:    reset.From,
		Cause: fmt.Sprintf("The cluster's clock was set back from %s to %s. Delays and expiry times that were computed before then may end late.",
			reset.Through, reset.From),
		Fix: "Check that the time is now correct. Then review `orrery job ls --state scheduled`, waiting runs and `orrery token ls`.",
	})
}
