package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// A node that has lost its database discards its log and fetches a snapshot from the leader.
// However, the node has acknowledged entries that may now exist on only one other node. Until the
// node has those entries again, it must not help to elect a leader that lacks them.
//
// Before it discards anything, the node therefore stores its last log position as the vote floor.
// While the floor is set, the node does not start elections. It also denies votes to candidates
// whose log ends before the floor.
//
// The floor is removed when the node's log reaches it. Checking the last entry is enough, because
// entries arrive from a leader in order. A node that has an entry at or after the floor also has
// all earlier entries.

// resetForResync replaces the database and the log with empty ones. It first stores a vote floor,
// which is explained above. The old files are kept in quarantine, in case the other nodes turn out
// to have the same damage.
//
// If the reset is interrupted, the node repeats it at the next start. The keys in the log store
// that make makePlan request a reset are cleared only in the last step.
func (s *startupReconciler) resetForResync(ctx context.Context, state persistedPositions) error {
	// The floor is the latest position that this node is known to have reached. That includes the floor
	// of an earlier reset that is still in effect.
	highestMarker := logstore.Position{Term: state.highestMarkerTerm, Index: state.highestMarkerIndex}
	floor := logstore.MaxPosition(s.node.logStore.LastPosition(), highestMarker)
	if state.hasMarker {
		floor = logstore.MaxPosition(floor, logstore.Position{Term: state.snapshotMarker.Term, Index: state.snapshotMarker.Index})
	}
	floor = logstore.MaxPosition(floor, state.voteFloor)
	if err := s.node.logStore.SetVoteFloor(floor); err != nil {
		return err
	}
	if err := s.cfg.failpoint("floor"); err != nil {
		return err
	}

	quarantined, err := s.cfg.Machine.Reset(ctx)
	if err != nil {
		return err
	}
	s.node.snapshotStore.ClearMarker()
	if err := s.cfg.failpoint("quarantine"); err != nil {
		return err
	}

	if err := s.node.logStore.CopyToQuarantine(s.cfg.LogDir); err != nil {
		return err
	}
	if err := s.node.logStore.DeleteAll(); err != nil {
		return err
	}
	if err := s.cfg.failpoint("log"); err != nil {
		return err
	}

	keys := [][]byte{
		logstore.KeyInstalledSnapshotIndex, logstore.KeyPendingRestore, logstore.KeyHighestMarkerIndex, logstore.KeyDiscardDatabase,
	}
	for _, key := range keys {
		if err := s.node.logStore.SetUint64(key, 0); err != nil {
			return err
		}
		if err := s.cfg.failpoint(string(key)); err != nil {
			return err
		}
	}

	s.log.WarnContext(ctx, "the database was lost, damaged or older than the log; fetching it from the leader, "+
		"and denying votes to candidates that lack entries that this node had",
		obs.Term(floor.Term), obs.LogIndex(floor.Index), obs.Path(quarantined))
	return nil
}

// ErrRestartToResync means that the node stopped because its state must be replaced. Either the
// state has diverged, or a restore did not reach the other nodes. At its next start, the node
// fetches the state from the leader. [Node.Run] returns this error in wrapped form.
var ErrRestartToResync = errors.New("the node must restart to fetch the state from the leader")

// ReportCorruption reports that a read found a damaged row. A cluster member stops, and fetches the
// database from the leader at its next start. A standalone node logs the error and keeps serving
// the readable data. ReportCorruption does not wait for the node to stop.
func (n *Node) ReportCorruption(err error) {
	if !n.canResync() {
		n.log.Error("a database row is damaged, and there is no other node to fetch it from; restore a backup", obs.Err(err))
		return
	}
	n.lifecycle.corruptionOnce.Do(func() {
		n.markForResync()
		n.lifecycle.fail(n.corruptDatabaseError(err))
	})
}

// IsDataLost reports whether a read failed because of damage that no other node can repair.
func (n *Node) IsDataLost(err error) bool {
	return database.IsMissingOrDamaged(err) && !n.canResync()
}

// ResyncIfDamaged takes the error that stopped the state machine, and returns the error to report. If
// the database is damaged and the cluster has other members, the next start fetches a new copy.
func (n *Node) ResyncIfDamaged(err error) error {
	if database.IsMissingOrDamaged(err) && n.markForResync() {
		return n.corruptDatabaseError(err)
	}
	return err
}

// corruptDatabaseError returns the error that stops a node whose database is damaged. Call
// markForResync first, so that the node fetches a new database at its next start. The node does not
// fetch the database right away, because an operator should check the disk first.
func (n *Node) corruptDatabaseError(err error) error {
	problem := database.Problem(err)
	if e, ok := errors.AsType[*fsm.EntryError](err); ok {
		problem = e.Error()
	}
	return job.Errorf(job.Unavailable, "database_damaged",
		"this node's database is damaged: %s; check the disk, then restart the node to fetch a new copy from the leader", problem)
}

// markForResync stores a flag that tells the node to fetch the database from the leader at its next
// start. It reports whether it stored the flag. It does nothing if the cluster has no other
// members.
//
// The flag is needed because a large database is not fully checked when it is opened. Without the
// flag, the next start could miss the damage.
func (n *Node) markForResync() bool {
	// Do not set the flag if FileChecker reports an error. That means that a file was replaced while
	// the node was running. The replacement could explain the failed read, so the database may not
	// be damaged.
	if !n.canResync() || n.cfg.FileChecker.Check() != nil {
		return false
	}
	return n.logStore.SetUint64(logstore.KeyDiscardDatabase, 1) == nil
}

// tryLiftVoteFloor removes the vote floor if the log has reached it, and reports whether the node
// may now vote normally.
func (n *Node) tryLiftVoteFloor() bool {
	floor := n.voteFloor.Load()
	if floor == nil {
		return true
	}
	last := logstore.MaxPosition(n.logStore.LastPosition(), n.snapshotStore.MarkerPosition())
	if last.Before(*floor) {
		return false
	}

	if n.voteFloor.CompareAndSwap(floor, nil) {
		n.log.Info("this node has recovered its lost log entries and votes normally again",
			obs.Term(floor.Term), obs.LogIndex(floor.Index))
		if err := n.logStore.SetVoteFloor(logstore.Position{}); err != nil {
			n.log.Error("cannot clear the vote floor", obs.Err(err))
		}
	}
	return true
}

// otherServers returns the other cluster members, according to the latest configuration in the log
// or the database. If the log is unreadable, it returns the database's members and an error.
func (n *Node) otherServers() ([]api.Server, error) {
	conf, err := n.storedConfiguration()
	if conf == nil {
		conf = raft.EncodeConfiguration(raft.Configuration{Servers: n.cfg.InitialVoters})
	}
	return serversExcept(conf, n.cfg.ID), err
}

// OpenOrQuarantineMachine opens the state machine of a node whose log is in raftDir.
//
// If the database is missing or damaged, there are two cases:
//   - The cluster has other members. The function quarantines the database and opens an empty
//     one, which [Node.Run] then fills from the leader.
//   - This node is the only member. The function returns an error with advice for the operator.
//
// Pass alone=true for a node without a transport. Such a node's database is never quarantined.
func OpenOrQuarantineMachine(ctx context.Context, cfg fsm.Config, raftDir, id string, alone bool) (*fsm.Machine, error) {
	machine, err := fsm.Open(ctx, cfg)
	if err == nil || alone || !database.IsMissingOrDamaged(err) {
		return machine, err
	}

	conf, repairErr := readLogConfiguration(raftDir)
	if repairErr != nil {
		return nil, errors.Join(err, repairErr)
	}
	if len(serversExcept(conf, id)) == 0 {
		return nil, err // no other node has a copy
	}

	quarantined, repairErr := database.Quarantine(cfg.Dir)
	if repairErr != nil {
		return nil, errors.Join(err, repairErr)
	}
	log := obs.OrDiscard(cfg.Log)
	log.WarnContext(ctx, "the database cannot be used and was quarantined",
		obs.Reason(database.Problem(err)), obs.Path(quarantined))
	return fsm.Open(ctx, cfg)
}

// readLogConfiguration returns the newest Raft configuration in the log in dir.
func readLogConfiguration(dir string) ([]byte, error) {
	file, err := logstore.Open(dir)
	if err != nil {
		return nil, err
	}
	store, err := logstore.New(logstore.Config{Backend: file})
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	conf, err := store.LatestRaftConfiguration()
	return conf, errors.Join(err, store.Close())
}

// storedConfiguration returns the latest Raft configuration in the log or the database, or nil.
func (n *Node) storedConfiguration() ([]byte, error) {
	conf, err := n.logStore.LatestRaftConfiguration()
	if conf == nil {
		_, conf = n.cfg.Machine.Configuration()
	}
	return conf, err
}

func serversExcept(conf []byte, id string) []api.Server {
	return slices.DeleteFunc(membership.DecodeServers(conf), func(s api.Server) bool { return s.ID == id })
}

// canResync reports whether there is another node from which to fetch the database.
func (n *Node) canResync() bool {
	others, _ := n.otherServers() // if the log is closed or damaged, the members in the database count
	return len(others) > 0 && n.guardedTransport != nil
}
