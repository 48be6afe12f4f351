package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/text/remedy"
)

// RecoveryResult describes the result of Recover.
type RecoveryResult struct {
	// ClusterID is the ID of the new cluster, and PreviousClusterID is that of the old one.
	ClusterID, PreviousClusterID string
	// LastIndex is the index of this node's last log entry before the recovery. LastEntryTime is
	// the commit time of this node's latest command. The recovery loses anything that other nodes
	// committed after that time.
	LastIndex     uint64
	LastEntryTime job.Time
	// DispatchDelay is how long after the recovery no job starts.
	DispatchDelay job.Duration
	// RemovedServers lists the former members, which are not part of the new cluster.
	RemovedServers []api.Server
	// MovedAsidePaths lists the files and directories that Recover could not use and therefore
	// renamed. The paths are the ones after the rename.
	MovedAsidePaths []string
}

// RecoveryInspection describes the node's stored data, from which Recover would start the new
// cluster.
type RecoveryInspection struct {
	// LastUsableTerm and LastUsableIndex identify the last usable entry in the log or the database.
	// To find the node with the most recent data, choose the node with the highest term. If the
	// terms are equal, choose the node with the highest index.
	LastUsableTerm, LastUsableIndex uint64
	// OtherServers lists the other members in this node's Raft configuration.
	OtherServers []api.Server
	// UnusableLogReason is the reason why Recover would move the log aside, or "" if the log is usable.
	UnusableLogReason string
	// Warnings lists reasons why another node may be a better choice for the recovery. An unusable
	// log is reported separately, in UnusableLogReason.
	Warnings []string
	// Dropped describes the usable entries that Config.RecoverBefore excludes.
	Dropped DroppedEntries

	canReplayLog bool // whether the log can be replayed onto the database up to LastUsableIndex
}

// movesLogAside reports whether the log has entries that the new cluster will lack, or is unusable.
func (in *RecoveryInspection) movesLogAside() bool {
	return in.UnusableLogReason != "" || in.Dropped.Entries > 0
}

// DroppedEntries describes the end of a log, which a recovery does not apply.
type DroppedEntries struct {
	Entries uint64 `json:"entries"`
	// Commands is the number of commands in the entries. An entry that cannot be decoded counts as one.
	Commands int `json:"commands"`
	// FirstCommands describes up to 100 of those commands, in log order.
	FirstCommands []string `json:"first_commands,omitempty"`
}

func (d *DroppedEntries) add(l *raft.Log) {
	d.Entries++
	if l.Type != raft.LogCommand {
		return
	}

	e, err := command.Decode(l.Data)
	if err != nil { // this may be the reason for dropping the entry
		d.addCommand(l.Index, "cannot be decoded")
		return
	}
	for i := range e.Items {
		d.addCommand(l.Index, command.Describe(e.Items[i].Command))
	}
}

func (d *DroppedEntries) addCommand(index uint64, description string) {
	const maxListed = 100
	d.Commands++
	if d.Commands <= maxListed {
		d.FirstCommands = append(d.FirstCommands, fmt.Sprintf("entry %d: %s", index, description))
	}
}

// ErrNothingToRecover means that a node has neither a database nor a log that can rebuild it.
var ErrNothingToRecover = errors.New("this node has no usable database, and its log cannot rebuild one; " +
	"recover another node of the cluster instead; if no node has an intact database, " + remedy.RestoreAdvice)

// InspectForRecovery describes the stored data from which Recover would start the new cluster. It
// takes the same configuration as Recover, and changes no files. The Machine may be read-only.
func InspectForRecovery(cfg Config) (in RecoveryInspection, err error) {
	cfg.recovering = true
	cfg, err = cfg.withDefaults()
	if err != nil {
		return in, err
	}
	in.LastUsableIndex, in.LastUsableTerm = cfg.Machine.AppliedPosition()
	if cfg.RecoverBefore != 0 && cfg.RecoverBefore <= in.LastUsableIndex {
		return in, fmt.Errorf("cannot stop before entry %d, because this node's database has already applied the log up to entry %d; omit --stop-before to keep that data",
			cfg.RecoverBefore, in.LastUsableIndex)
	}

	_, conf := cfg.Machine.Configuration()
	in.OtherServers = serversExcept(conf, cfg.ID)
	n, err := openNode(cfg, logstore.OpenReadOnly)
	if err == nil {
		defer n.Close()
		err = n.inspectLog(&in)
	}
	if isUnusableLog(err) {
		in.UnusableLogReason = err.Error()
		err = nil
	}
	if err == nil && in.LastUsableIndex == 0 {
		err = ErrNothingToRecover
	}

	// The end of an unusable log is unknown. An interrupted recovery may have moved it aside.
	if err == nil && cfg.RecoverBefore > in.LastUsableIndex && in.UnusableLogReason == "" {
		err = fmt.Errorf("cannot stop before entry %d, because this node's data ends at entry %d; use the index from the error that stopped this node",
			cfg.RecoverBefore, in.LastUsableIndex)
	}
	return in, err
}

// inspectLog finds the last log entry that can be replayed onto the database, and records its index
// and term in the RecoveryInspection. It returns an unusableLogError if a new cluster cannot append
// to this log.
func (n *Node) inspectLog(in *RecoveryInspection) error {
	st, err := n.startupReconciler.readState()
	if err != nil {
		return err
	}
	if st.discardDatabaseFlag > 0 {
		in.Warnings = append(in.Warnings, "This node found its database damaged or different from the majority's. Run `orrery cluster verify` after the recovery.")
	}
	if st.voteFloor != (logstore.Position{}) {
		in.Warnings = append(in.Warnings, fmt.Sprintf("This node was fetching a new database from the leader. Before the fetch started, this node had data up to entry %d of term %d.", st.voteFloor.Index, st.voteFloor.Term))
	}
	p, err := n.startupReconciler.makePlan()
	if err != nil {
		return err
	}
	same, err := n.startupReconciler.entryHasTerm(st, st.appliedIndex, st.appliedTerm)
	if err != nil {
		return err
	}
	if outdated := p.wipeLog || !same || st.lastLogIndex < st.appliedIndex; outdated && st.lastLogIndex > 0 {
		return unusableLogErrorf("the log in %s is older than the database, which came from a snapshot", n.cfg.LogDir)
	}
	if last := n.logStore.LastIntactIndex(st.appliedIndex + 1); last > st.appliedIndex {
		term, err := n.logStore.EntryTerm(last)
		if err != nil {
			return err
		}
		in.LastUsableIndex = last
		in.LastUsableTerm = term
		in.canReplayLog = true
	}
	if err := n.inspectDroppedEntries(in); err != nil {
		return err
	}
	if last := n.logStore.LastIntactIndex(max(st.firstLogIndex, 1)); last < st.lastLogIndex {
		return unusableLogErrorf("entry %d of the log in %s is damaged; the log ends at entry %d", last+1, n.cfg.LogDir, st.lastLogIndex)
	}
	others, err := n.otherServers()
	if err == nil {
		in.OtherServers = others
	}
	return err
}

func (n *Node) inspectDroppedEntries(in *RecoveryInspection) error {
	if n.cfg.RecoverBefore == 0 {
		return nil
	}
	for i := n.cfg.RecoverBefore; i <= in.LastUsableIndex; i++ {
		var l raft.Log
		if err := n.logStore.GetLog(i, &l); err != nil {
			return fmt.Errorf("read entry %d of the log: %w", i, err)
		}
		in.Dropped.add(&l)
	}
	return nil
}

// Recover turns a stopped node into a new single-node cluster. Use it if a cluster has permanently
// lost its majority, or if a node's log is unusable. The configuration is the same as for New. Its
// Machine must be open but not running.
//
// Recover commits every usable entry of the log, including entries that were never acknowledged.
// Entries that this node never received are lost. The log is unusable if it is missing, truncated,
// damaged or from another node. Recover moves such a log aside, and the new cluster continues from
// the database.
//
// The cluster gets a new ID, so that former members cannot connect with their old data. If Recover
// is interrupted, it is safe to call it again.
func Recover(ctx context.Context, cfg Config) (rec RecoveryResult, err error) {
	in, err := InspectForRecovery(cfg)
	if err != nil {
		return rec, err
	}
	cfg, err = cfg.withDefaults()
	if err != nil {
		return rec, err
	}
	former := cfg.Machine.ClusterID() // read the ID first: after an interrupted recovery, replaying the log can change the ID
	if in.canReplayLog {
		if err := replayLog(ctx, cfg, in); err != nil {
			return rec, err
		}
	}
	rec.PreviousClusterID = cmp.Or(former, cfg.Machine.ClusterID())
	rec.ClusterID = newClusterID()
	rec.LastIndex = in.LastUsableIndex
	rec.RemovedServers = in.OtherServers
	if in.movesLogAside() {
		rec.LastIndex, _ = cfg.Machine.AppliedPosition() // the new log must start right after the database's applied index
		// A crash after this step is safe, because the node refuses to start with the new, empty
		// log until initRecoveredCluster has finished.
		aside, err := moveLogAside(cfg.LogDir)
		if err != nil {
			return rec, err
		}
		if aside != "" {
			rec.MovedAsidePaths = append(rec.MovedAsidePaths, aside)
		}
		if err := cfg.failpoint("aside"); err != nil {
			return rec, err
		}
	}
	n, err := openNode(cfg, logstore.Open)
	if err != nil {
		return rec, err
	}
	defer n.Close()
	rec.LastEntryTime = cfg.Machine.LastEntryTime()
	if err := n.initRecoveredCluster(ctx, &rec, in.LastUsableIndex); err != nil {
		return rec, err
	}
	// Clear the state that refers to the former cluster.
	if err := errors.Join(n.logStore.Set(logstore.KeyRemovedFromCluster, nil), n.logStore.Set(logstore.KeyJoinPending, nil),
		n.logStore.SetUint64(logstore.KeyDiscardDatabase, 0), n.logStore.SetVoteFloor(logstore.Position{})); err != nil {
		return rec, err
	}
	n.log.WarnContext(ctx, "recovered this node as a single-node cluster; any changes that were committed after this node's last log entry are lost",
		obs.LogIndex(rec.LastIndex), slog.Time("recorded", rec.LastEntryTime.Time()), obs.Count(len(rec.RemovedServers)))
	return rec, nil
}

// moveLogAside renames the log's directory. If the directory is a mount point or a symbolic link,
// moveLogAside leaves the directory in place and renames only the log file.
func moveLogAside(dir string) (string, error) {
	if info, err := os.Lstat(dir); err == nil && info.IsDir() {
		if aside, err := atomicfs.MoveAside(dir); !errors.Is(err, syscall.EBUSY) {
			return aside, err
		}
	}
	return atomicfs.MoveAside(filepath.Join(dir, logstore.FileName)) // logstore.Open later moves the log's journal file aside as well
}

// replayLog applies the usable entries that are not dropped, whether or not they were committed.
// If the log is about to be moved aside, replayLog also makes the applied entries durable in the
// database.
func replayLog(ctx context.Context, cfg Config, in RecoveryInspection) error {
	n, err := openNode(cfg, logstore.Open)
	if err != nil {
		return err
	}
	defer n.Close()
	m := cfg.Machine
	applied, _ := m.AppliedPosition()
	for i := applied + 1; i <= in.LastUsableIndex-in.Dropped.Entries; i++ {
		var l raft.Log
		if err := n.logStore.GetLog(i, &l); err != nil {
			return fmt.Errorf("read entry %d of the log: %w", i, err)
		}
		if l.Type == raft.LogConfiguration {
			m.StoreConfiguration(l.Index, l.Data)
		}
		if l.Type != raft.LogCommand {
			continue
		}
		if _, err := m.Apply([]fsm.Entry{{Index: l.Index, Term: l.Term, Data: l.Data}}); err != nil {
			return err
		}
	}
	if !in.movesLogAside() {
		return nil
	}
	index, conf := m.Configuration()
	applied, term := m.AppliedPosition()
	return m.MarkSnapshot(ctx, fsm.SnapshotMarker{
		Index:              applied,
		Term:               term,
		ConfigurationIndex: index,
		Configuration:      conf,
	})
}

// initRecoveredCluster starts the new cluster, with a new ID and this node as its only member.
//
// To avoid reusing IDs, the cluster jumps to a log index above every ID that the lost nodes could
// have issued. A Raft log cannot skip indexes, so the jump imitates a snapshot installation. First,
// one transaction advances the database to the new index. Then the old log is deleted.
func (n *Node) initRecoveredCluster(ctx context.Context, rec *RecoveryResult, highestKnownIndex uint64) error {
	term, err := n.logStore.Uint64OrZero(raftquirks.KeyCurrentTerm)
	if err != nil {
		return err
	}
	_, appliedTerm := n.cfg.Machine.AppliedPosition()
	term = max(term, appliedTerm, n.logStore.LastPosition().Term) + 1
	address, err := n.ownAddress()
	if err != nil {
		return err
	}
	conf := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter,
		ID:       raft.ServerID(n.cfg.ID),
		Address:  address,
	}}})
	data, err := n.recoveryEntry(ctx, rec.ClusterID)
	if err != nil {
		return err
	}
	base, err := n.cfg.logIndexAfterRestore(highestKnownIndex)
	if err != nil {
		return err
	}
	if err := n.cfg.failpoint("apply"); err != nil {
		return err
	}
	if err := n.logStore.SetUint64(raftquirks.KeyCurrentTerm, term); err != nil {
		return err
	}
	if err := n.cfg.failpoint("term"); err != nil {
		return err
	}
	// The database is about to jump past the end of the log, so record the jump as a snapshot
	// installation. If the node crashes after the jump, this record makes the next start delete the
	// old log instead of reporting it as truncated.
	if err := n.logStore.SetUint64(logstore.KeyInstalledSnapshotIndex, base); err != nil {
		return err
	}
	if err := n.cfg.failpoint("announced"); err != nil {
		return err
	}
	results, err := n.cfg.Machine.Apply([]fsm.Entry{{Index: base, Term: term, Data: data}})
	if err != nil {
		return err
	}
	if err := results[0][0].Error(); err != nil {
		return err
	}
	rec.DispatchDelay = n.cfg.Machine.Settings().RestoreDelayDuration
	n.cfg.Machine.StoreConfiguration(base, conf)
	if err := n.snapshotStore.SetMarker(ctx, fsm.SnapshotMarker{
		Index:              base,
		Term:               term,
		ConfigurationIndex: base,
		Configuration:      conf,
	}); err != nil {
		return err
	}
	if err := n.cfg.failpoint("marked"); err != nil {
		return err
	}
	return errors.Join(n.logStore.DeleteAll(), n.startupReconciler.recordLogOwner())
}

// recoveryEntry returns the encoded first entry of a recovered cluster.
func (n *Node) recoveryEntry(ctx context.Context, clusterID string) ([]byte, error) {
	delay, err := n.cfg.Machine.RecoveryDispatchDelay(ctx)
	if err != nil {
		return nil, fmt.Errorf("find the longest lease: %w", err)
	}
	terminations, err := n.cfg.Machine.RolloutTerminations(ctx)
	if err != nil {
		return nil, fmt.Errorf("find the unfinished rollouts: %w", err)
	}
	e := command.Entry{
		LeaderTime:    job.TimeOf(n.cfg.Clock.Now()),
		WriterVersion: n.cfg.Version,
		Items: []command.Item{
			{Command: &command.InitCluster{
				ClusterID:         clusterID,
				PreviousClusterID: n.cfg.Machine.ClusterID(),
				AfterRecovery:     true,
				DispatchDelay:     delay,
				Pause:             n.cfg.RecoverBefore != 0,
			}},
		},
	}
	e.Items = append(e.Items, terminations...)
	return e.Append(nil)
}

// ownAddress returns this node's Raft address from the Config, or else from the stored Raft
// configuration.
func (n *Node) ownAddress() (raft.ServerAddress, error) {
	conf, err := n.storedConfiguration()
	self, _ := membership.FindServer(membership.DecodeServers(conf), n.cfg.ID)
	return raft.ServerAddress(cmp.Or(n.cfg.RaftAddress, self.Address, n.cfg.ID)), err
}
