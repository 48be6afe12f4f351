package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/obs"
)

// A node whose database is lost gets it again from the leader, and its log with it.
// But it has acknowledged entries, and some of them may be on one other node only:
// as long as it doesn't have them again, it must not help to elect a node that lacks
// them. So before it drops anything it notes down where its log ended, the vote
// floor. Below that it gives nobody its vote, and it never asks for votes itself.
//
// The floor goes when the log has passed it: the entries come from a leader, in
// order, and whoever has an entry of the floor's term at or behind the floor's index,
// or one of a later term, has everything before.

// resetForResync quarantines the database and the log and continues with empty ones under a vote floor.
// Both are kept because every other node may have the same damage. It can be repeated after an
// interruption: the keys that make makePlan request it are cleared last.
func (s *startupChecker) resetForResync(ctx context.Context, st persistedState) error {
	floor := logstore.MaxPosition(s.node.logStore.LastPosition(), logstore.Position{Term: st.highestMarkerTerm, Index: st.highestMarkerIndex})
	if st.hasMarker {
		floor = logstore.MaxPosition(floor, logstore.Position{Term: st.snapshotMarker.Term, Index: st.snapshotMarker.Index})
	}
	floor = logstore.MaxPosition(floor, st.voteFloor)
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
	for _, key := range [][]byte{logstore.KeyInstalledSnapshotIndex, logstore.KeyPendingRestore, logstore.KeyHighestMarkerIndex, logstore.KeyDiscardDatabase} {
		if err := s.node.logStore.SetUint64(key, 0); err != nil {
			return err
		}
		if err := s.cfg.failpoint(string(key)); err != nil {
			return err
		}
	}
	s.log.WarnContext(ctx, "the database was lost, damaged or older than the log; this node gets it from the leader and gives no vote to a node that lacks what it had",
		obs.Term(floor.Term), obs.LogIndex(floor.Index), obs.Path(quarantined))
	return nil
}

// ErrRestartToResync is what a node ends with that led a restore which did not reach the others:
// its next start gets the state of the cluster from the leader.
var ErrRestartToResync = errors.New("started again, it gets the state from the leader")

// ReportCorruption tells that a read has met a damaged row. When other servers have it, the node
// ends, and gets the database from the leader at its next start; a node alone goes on
// with what can be read. It doesn't wait.
func (n *Node) ReportCorruption(err error) {
	if others, e := n.otherServers(); e != nil || len(others) == 0 || n.guardedTransport == nil {
		n.log.Error("a row of the database is damaged, and no other node has it; restore a backup", obs.Err(err))
		return
	}
	n.lifecycle.corruptionOnce.Do(func() {
		n.markForResync()
		n.lifecycle.fail(n.corruptDatabaseError(err))
	})
}

// corruptDatabaseError is the error with which a node ends whose next start gets another database. It
// does not begin anew by itself: somebody should look at the disk.
func (n *Node) corruptDatabaseError(err error) error {
	return fmt.Errorf("the database of this node is damaged; start it again, and it gets another from the leader: %w", err)
}

// markForResync has the next start get the database from the leader, when there are others
// who have it: a large one is not read in full when it is opened. It reports whether the
// next start will.
func (n *Node) markForResync() bool {
	others, err := n.otherServers()
	// Reads of a file that was swapped under the node are no evidence of damage.
	if err != nil || len(others) == 0 || n.guardedTransport == nil || n.cfg.FilePins.Check() != nil {
		return false
	}
	return n.logStore.SetUint64(logstore.KeyDiscardDatabase, 1) == nil
}

// tryLiftVoteFloor reports whether there is no vote floor (any more).
func (n *Node) tryLiftVoteFloor() bool {
	floor := n.voteFloor.Load()
	if floor == nil {
		return true
	}
	if logstore.MaxPosition(n.logStore.LastPosition(), n.snapshotStore.MarkerPosition()).Before(*floor) {
		return false
	}
	if n.voteFloor.CompareAndSwap(floor, nil) {
		n.log.Info("this node has again what it had, and votes as usual", obs.Term(floor.Term), obs.LogIndex(floor.Index))
		if err := n.logStore.SetVoteFloor(logstore.Position{}); err != nil {
			n.log.Error("forget the vote floor", obs.Err(err))
		}
	}
	return true
}

// otherServers returns the servers of the cluster besides this node, as far as the log and
// the database know.
func (n *Node) otherServers() ([]raft.Server, error) {
	conf, err := n.logStore.LatestRaftConfiguration()
	if err != nil {
		return nil, err
	}
	if conf == nil {
		_, conf = n.cfg.Machine.Configuration()
	}
	servers := n.cfg.InitialVoters
	if conf != nil {
		servers = raft.DecodeConfiguration(conf).Servers
	}
	var others []raft.Server
	for _, s := range servers {
		if s.ID != raft.ServerID(n.cfg.ID) {
			others = append(others, s)
		}
	}
	return others, nil
}

// OpenOrQuarantineMachine opens the state machine of a node whose log is in raftDir. A database
// that is lost or damaged is quarantined when other servers of the cluster can replace
// it; Run sees to that. Otherwise the error says what to do. alone is for a node that
// has no way to the others: then nothing is quarantined.
func OpenOrQuarantineMachine(ctx context.Context, cfg fsm.Config, raftDir, id string, alone bool) (*fsm.Machine, error) {
	m, err := fsm.Open(ctx, cfg)
	if err == nil || alone || !database.IsMissingOrDamaged(err) {
		return m, err
	}
	conf, failed := readLogConfiguration(raftDir)
	if failed != nil {
		return nil, errors.Join(err, failed)
	}
	var servers []raft.Server
	if conf != nil {
		servers = raft.DecodeConfiguration(conf).Servers
	}
	if len(servers) == 0 || len(servers) == 1 && servers[0].ID == raft.ServerID(id) {
		return nil, err // nobody else has it
	}
	quarantined, failed := database.Quarantine(cfg.Dir)
	if failed != nil {
		return nil, errors.Join(err, failed)
	}
	log := cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	log.WarnContext(ctx, "the database cannot be used and was quarantined", obs.Err(err), obs.Path(quarantined))
	return fsm.Open(ctx, cfg)
}

// readLogConfiguration returns the newest configuration that the log in dir knows.
func readLogConfiguration(dir string) ([]byte, error) {
	file, err := logstore.Open(dir)
	if err != nil {
		return nil, err
	}
	s, err := logstore.New(logstore.Config{Backend: file})
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	conf, err := s.LatestRaftConfiguration()
	return conf, errors.Join(err, s.Close())
}
