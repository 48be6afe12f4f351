package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/text/remedy"
)

// persistedPositions holds the stored positions that the startup check compares.
type persistedPositions struct {
	firstLogIndex, lastLogIndex uint64 // zero if the log is empty
	currentTerm, lastVoteTerm   uint64 // from Raft's stable store

	appliedIndex, appliedTerm uint64             // from the database
	snapshotMarker            fsm.SnapshotMarker // fsm.Open has checked that its index is at most appliedIndex
	hasMarker                 bool

	highestMarkerIndex, installedSnapshotIndex uint64 // logstore.KeyHighestMarkerIndex, logstore.KeyInstalledSnapshotIndex
	highestMarkerTerm                          uint64 // logstore.KeyMarkerTerm
	discardDatabaseFlag                        uint64 // logstore.KeyDiscardDatabase
	voteFloor                                  logstore.Position
}

// startupPlan lists the steps to take before Raft starts.
type startupPlan struct {
	bootstrapCluster bool // the node has no state yet
	// resyncFromLeader replaces the database and the log with the leader's, because local data was
	// lost or damaged.
	resyncFromLeader      bool
	state                 persistedPositions // the stored positions to pass to resetForResync
	wipeLog               bool               // a snapshot installation was interrupted before the old log was dropped
	advanceSnapshotMarker bool               // move the snapshot marker forward to the applied index
}

// startupReconciler compares the log with the database and reconciles them before Raft starts.
type startupReconciler struct {
	nodeDeps
	plan            startupPlan
	databaseChecked chan struct{} // see Node.StartupChecked
}

func (s *startupReconciler) readState() (state persistedPositions, err error) {
	// After the first error, read does nothing, so the error is checked only once, at the end.
	read := func(field *uint64, get func() (uint64, error)) {
		if err == nil {
			*field, err = get()
		}
	}
	number := func(key []byte) func() (uint64, error) {
		return func() (uint64, error) { return s.node.logStore.Uint64OrZero(key) }
	}

	read(&state.firstLogIndex, s.node.logStore.FirstIndex)
	read(&state.lastLogIndex, s.node.logStore.LastIndex)
	read(&state.currentTerm, number(raftquirks.KeyCurrentTerm))
	read(&state.lastVoteTerm, number(raftquirks.KeyLastVoteTerm))
	read(&state.highestMarkerIndex, number(logstore.KeyHighestMarkerIndex))
	read(&state.installedSnapshotIndex, number(logstore.KeyInstalledSnapshotIndex))
	read(&state.highestMarkerTerm, number(logstore.KeyMarkerTerm))
	read(&state.discardDatabaseFlag, number(logstore.KeyDiscardDatabase))
	if err == nil {
		state.voteFloor, err = s.node.logStore.VoteFloor()
	}

	state.appliedIndex, state.appliedTerm = s.cfg.Machine.AppliedPosition()
	state.snapshotMarker, state.hasMarker = s.cfg.Machine.LatestSnapshotMarker()
	if err != nil {
		err = fmt.Errorf("read the log: %w", err)
	}
	return state, err
}

// unusableLogError reports that the log is missing, incomplete or unrelated to the database. [New]
// returns this error together with advice for the operator. [Recover] continues without the log
// instead.
type unusableLogError struct{ error }

func unusableLogErrorf(format string, args ...any) error {
	return &unusableLogError{fmt.Errorf(format, args...)}
}

// isUnusableLog reports whether err is caused by the log's content, as opposed to a problem with
// the database or the operating system.
func isUnusableLog(err error) bool {
	_, mismatch := errors.AsType[*unusableLogError](err)
	_, damaged := errors.AsType[*logstore.CorruptionError](err)
	return mismatch || damaged
}

// unusableLogAdvice returns the advice for a node whose log is unusable.
func (c *Config) unusableLogAdvice() string {
	applied, _ := c.Machine.AppliedPosition()
	_, conf := c.Machine.Configuration()
	switch {
	case applied == 0:
		return remedy.LostDatabaseAdvice
	case c.Transport != nil, len(membership.DecodeServers(conf)) > 1:
		return remedy.RejoinOrRecoverAdvice(c.dataDir())
	}
	return remedy.RecoverStandaloneAdvice(c.dataDir())
}

// dataDir returns the node's data directory, for messages.
func (c *Config) dataDir() string { return filepath.Dir(c.LogDir) }

// makePlan compares the log with the database and decides which steps to take, without changing
// anything. Every entry that this node has acknowledged must be in the log or in the database. If
// an entry is missing from both, the node must either resynchronize or refuse to start.
func (s *startupReconciler) makePlan() (startupPlan, error) {
	if err := s.checkLogOwner(); err != nil {
		return startupPlan{}, err
	}
	if err := s.node.membership.CheckRemoved(); err != nil && !s.cfg.recovering {
		return startupPlan{}, err
	}

	state, err := s.readState()
	if err != nil {
		return startupPlan{}, err
	}
	plan, err := s.compareLogAndDatabase(state)
	if err == nil && s.cfg.Transport == nil && !s.cfg.recovering {
		err = s.rejectIfClusterMember()
	}
	return plan, err
}

// rejectIfClusterMember returns an error if this node's cluster has other members. It is called
// when the node was started without --cluster. The node then has no way to reach the other members,
// and would wait for them forever.
func (s *startupReconciler) rejectIfClusterMember() error {
	others, err := s.node.otherServers()
	if err != nil || len(others) == 0 {
		return err
	}

	names := sliceutil.Map(others, func(server api.Server) string { return server.ID })
	return fmt.Errorf("this node belongs to a cluster with %s; start it with --cluster, or, if those nodes are permanently lost, run %s to continue without them",
		strings.Join(names, ", "), remedy.RecoverCommand(s.cfg.dataDir()))
}

// compareLogAndDatabase decides how to start from the index ranges of the log and the database. It
// distinguishes these cases:
//   - The database is older than the log requires, or is marked as damaged.
//   - The node has no data yet.
//   - The log is missing or ends too early.
//   - The ranges fit together, which leaves the terms to be compared.
func (s *startupReconciler) compareLogAndDatabase(state persistedPositions) (startupPlan, error) {
	// fromSnapshot is true if the database came from a snapshot and no entries have been applied to
	// it since. In that case, it is normal for the log to end before the snapshot's index.
	fromSnapshot := state.hasMarker && state.appliedIndex <= state.installedSnapshotIndex
	// jumpAnnounced is true if a recovery stored the index to which it was about to advance the database
	// (see initRecoveredCluster), but stopped before the database got there. MaxUint64 is not such an
	// index. It marks an unfinished snapshot installation.
	jumpAnnounced := state.appliedIndex < state.installedSnapshotIndex && state.installedSnapshotIndex != math.MaxUint64
	logIsEmpty := state.lastLogIndex == 0
	hasVoteFloor := state.voteFloor != logstore.Position{}
	lacksLatestMarker := state.snapshotMarker.Index < state.highestMarkerIndex
	hasGapBeforeLog := !logIsEmpty && state.firstLogIndex > state.appliedIndex+1 && !fromSnapshot

	switch {
	case lacksLatestMarker, hasGapBeforeLog, state.discardDatabaseFlag > 0:
		return s.planForLostDatabase(state)
	case logIsEmpty && state.appliedIndex == 0 && !state.hasMarker:
		if !hasVoteFloor && s.cfg.JoinedBefore {
			return startupPlan{}, s.lostLogError(state)
		}
		// Bootstrap only if the node has no Raft state. A stored term of 1 does not prevent it.
		// Bootstrapping stores term 1 before it writes the first log entry, so an interrupted
		// bootstrap can leave just the term behind.
		return startupPlan{bootstrapCluster: state.currentTerm <= 1 && state.lastVoteTerm == 0 && !hasVoteFloor}, nil
	case logIsEmpty && fromSnapshot && state.highestMarkerIndex > 0:
		return startupPlan{}, nil // installing a snapshot emptied the log
	case logIsEmpty && state.highestMarkerIndex == 0 && jumpAnnounced:
		return startupPlan{}, s.lostLogError(state) // a recovery was interrupted after it had moved the log aside
	case state.lastLogIndex < state.appliedIndex && !fromSnapshot:
		return startupPlan{}, s.lostLogError(state)
	}
	return s.compareLogAndDatabaseTerms(state, fromSnapshot)
}

// compareLogAndDatabaseTerms checks that the log and the database agree on the Raft term of two
// entries: the entry at the snapshot marker and the last applied entry.
func (s *startupReconciler) compareLogAndDatabaseTerms(state persistedPositions, fromSnapshot bool) (startupPlan, error) {
	if fromSnapshot {
		termMatches, err := s.entryHasTerm(state, state.snapshotMarker.Index, state.snapshotMarker.Term)
		if err != nil {
			return startupPlan{}, err
		}
		reachesMarker := state.lastLogIndex >= state.snapshotMarker.Index && state.firstLogIndex <= state.snapshotMarker.Index+1
		// If the log does not lead up to the snapshot, it is the old log, which an interrupted
		// installation did not get to delete.
		if !reachesMarker || !termMatches {
			return startupPlan{wipeLog: true}, nil
		}
	}

	termMatches, err := s.entryHasTerm(state, state.appliedIndex, state.appliedTerm)
	switch {
	case err != nil:
		return startupPlan{}, err
	case fromSnapshot && (!termMatches || state.lastLogIndex < state.appliedIndex):
		// The log lacks some applied entries. Leave the snapshot marker where it is, so that Raft resends
		// them. The state machine will not apply them twice.
		return startupPlan{}, nil
	case !termMatches:
		return startupPlan{}, unusableLogErrorf(
			"the log in %s and the database don't belong together: they have different terms for entry %d",
			s.cfg.LogDir, state.appliedIndex)
	}
	return startupPlan{advanceSnapshotMarker: state.appliedIndex > state.snapshotMarker.Index}, nil
}

// entryHasTerm reports whether the entry at index has the given term. It returns true if the index
// is outside the log.
func (s *startupReconciler) entryHasTerm(state persistedPositions, index, term uint64) (bool, error) {
	if index < state.firstLogIndex || index > state.lastLogIndex {
		return true, nil
	}
	entryTerm, err := s.node.logStore.EntryTerm(index)
	return entryTerm == term, err
}

// planForLostDatabase returns the plan for a database that is missing, outdated or marked as
// damaged:
//   - During [Recover], the log is replayed onto the database, if possible.
//   - Otherwise, a node whose cluster has other members fetches the database from the leader.
//   - A node that is the only member refuses to start.
func (s *startupReconciler) planForLostDatabase(state persistedPositions) (startupPlan, error) {
	replayable := state.lastLogIndex > 0 && state.firstLogIndex <= state.appliedIndex+1 && state.lastLogIndex >= state.appliedIndex
	switch {
	case s.cfg.recovering && replayable:
		const fromSnapshot = false
		return s.compareLogAndDatabaseTerms(state, fromSnapshot)
	case s.cfg.recovering:
		return startupPlan{}, unusableLogErrorf("the log in %s does not continue from entry %d, where the database ends; this node previously had data up to entry %d",
			s.cfg.LogDir, state.appliedIndex, max(state.highestMarkerIndex, state.lastLogIndex, state.appliedIndex))
	}

	others, err := s.node.otherServers()
	switch {
	case err != nil:
		return startupPlan{}, err
	case len(others) > 0 && s.cfg.Transport != nil:
		return startupPlan{resyncFromLeader: true, state: state}, nil
	case len(others) > 0:
		return startupPlan{}, s.rejectIfClusterMember()
	}

	problem := s.describeLostDatabase(state)
	command := remedy.RecoverCommand(s.cfg.dataDir())
	switch {
	case replayable && state.lastLogIndex == state.appliedIndex:
		return startupPlan{}, fmt.Errorf("%s; the log has no later entries: run %s to continue with this database", problem, command)
	case replayable:
		return startupPlan{}, fmt.Errorf("%s; the log still has the missing entries: run %s to replay them", problem, command)
	case state.appliedIndex == 0:
		return startupPlan{}, fmt.Errorf("%s; if you cannot put the db directory back, %s", problem, remedy.RestoreAdvice)
	}
	return startupPlan{}, fmt.Errorf("%s; if the up-to-date db directory is lost and you have no newer backup, run %s to continue without the later entries",
		problem, command)
}

// describeLostDatabase explains why the node cannot start with its database.
func (s *startupReconciler) describeLostDatabase(state persistedPositions) string {
	older := fmt.Sprintf("the database is older than the log in %s: the database ends at entry %d", s.cfg.LogDir, state.appliedIndex)
	// The database once had the entry at the highest marker. It also had every entry before the start
	// of the log, because only stored entries are trimmed. Subtracting last avoids an underflow.
	highestStoredIndex := max(state.highestMarkerIndex+1, state.firstLogIndex) - 1
	switch {
	case state.appliedIndex == 0:
		return fmt.Sprintf("the database that belongs to the log in %s is missing", s.cfg.LogDir)
	case state.appliedIndex < highestStoredIndex:
		return fmt.Sprintf("%s, but the log shows that entry %d had already been stored in it", older, highestStoredIndex)
	case state.snapshotMarker.Index < state.highestMarkerIndex:
		return fmt.Sprintf("%s, but has no record of the snapshot that this node took at entry %d", older, state.highestMarkerIndex)
	}
	return fmt.Sprintf("the database that belongs to the log in %s was marked as damaged or different from the majority's", s.cfg.LogDir)
}

func (s *startupReconciler) lostLogError(state persistedPositions) error {
	if state.lastLogIndex == 0 {
		return unusableLogErrorf("the log of this node is missing from %s", s.cfg.LogDir)
	}
	return unusableLogErrorf("the log %s is truncated: it ends at entry %d, but the database has applied entry %d",
		filepath.Join(s.cfg.LogDir, logstore.FileName), state.lastLogIndex, state.appliedIndex)
}

// checkLogOwner returns an error if the log belongs to another node.
func (s *startupReconciler) checkLogOwner() error {
	owner, err := s.node.logStore.StringOrEmpty(logstore.KeyNodeID)
	if err != nil {
		return err
	}
	if owner != "" && owner != s.cfg.ID {
		return unusableLogErrorf("the log in %s belongs to node %s, but the rest of the data directory belongs to node %s",
			s.cfg.LogDir, owner, s.cfg.ID)
	}
	return nil
}

// recordLogOwner records this node as the log's owner if the log has no owner yet.
func (s *startupReconciler) recordLogOwner() error {
	owner, err := s.node.logStore.StringOrEmpty(logstore.KeyNodeID)
	if err != nil || owner != "" {
		return err
	}
	return s.node.logStore.Set(logstore.KeyNodeID, []byte(s.cfg.ID))
}

// executePlan carries out the steps that makePlan selected.
func (s *startupReconciler) executePlan(ctx context.Context, plan startupPlan) error {
	if err := s.recordLogOwner(); err != nil {
		return err
	}
	if plan.resyncFromLeader {
		if err := s.resetForResync(ctx, plan.state); err != nil {
			return err
		}
	}
	close(s.databaseChecked)

	floor, err := s.node.logStore.VoteFloor()
	if err != nil {
		return err
	}
	if floor != (logstore.Position{}) {
		s.node.voteFloor.Store(&floor)
	}

	if plan.wipeLog {
		s.log.WarnContext(ctx, "dropping the old Raft log after an interrupted snapshot installation", obs.Path(s.cfg.LogDir))
		if err := s.node.logStore.DeleteAll(); err != nil {
			return err
		}
	}

	if plan.bootstrapCluster {
		return s.bootstrapCluster(ctx)
	}
	if !plan.advanceSnapshotMarker {
		return nil
	}

	// Advance the snapshot marker to the applied index, so that Raft does not replay any log
	// entries.
	applied, term := s.cfg.Machine.AppliedPosition()
	index, conf := s.cfg.Machine.Configuration()
	if conf == nil {
		return nil
	}
	return s.node.snapshotStore.SetMarker(ctx, fsm.SnapshotMarker{
		Index:              applied,
		Term:               term,
		ConfigurationIndex: index,
		Configuration:      conf,
	})
}

// lastCommandIndex searches the log backward from the given index, and returns the index of the
// first command that it finds. The search is needed because a snapshot marker can point to an entry
// that is not a command. If the log no longer holds such a command, the function returns the given
// index as an upper bound.
func (s *startupReconciler) lastCommandIndex(index uint64) (uint64, error) {
	first, err := s.node.logStore.FirstIndex()
	if err != nil {
		return 0, err
	}

	for i := index; i >= first && i > 0; i-- {
		var entry raft.Log
		err := s.node.logStore.GetLog(i, &entry)
		switch {
		case errors.Is(err, raft.ErrLogNotFound):
			return index, nil
		case err != nil:
			return 0, err
		case entry.Type == raft.LogCommand:
			return i, nil
		}
	}
	return index, nil
}

// bootstrapCluster waits until the nodes have agreed which of them starts the cluster. If this node
// was chosen, it writes the first log entry.
func (s *startupReconciler) bootstrapCluster(ctx context.Context) error {
	initialVoters, clusterID := s.cfg.InitialVoters, ""
	switch {
	case s.cfg.Transport == nil:
		initialVoters = []raft.Server{{
			Suffrage: raft.Voter,
			ID:       raft.ServerID(s.cfg.ID),
			Address:  s.node.transport.LocalAddr(),
		}}
	case len(initialVoters) == 0 && s.cfg.Bootstrap != nil:
		var err error
		initialVoters, clusterID, err = s.cfg.Bootstrap(ctx)
		if err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return fmt.Errorf("bootstrap the cluster: %w", err)
		}
	}

	if len(initialVoters) == 0 {
		return nil
	}
	// Store the cluster ID in the first log entry, so that it is available to whichever voter wins
	// the first election.
	return raftquirks.Bootstrap(s.node.logStore, s.node.logStore, initialVoters, []byte(clusterID))
}

// initialClusterID returns the ID for a new cluster. It uses the ID in the first log entry if there
// is one, and generates one otherwise.
func (s *startupReconciler) initialClusterID() (string, error) {
	var first raft.Log
	err := s.node.logStore.GetLog(1, &first)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return "", fmt.Errorf("read the first entry: %w", err)
	}
	if id := string(first.Extensions); id != "" {
		return id, nil
	}
	return newClusterID(), nil
}

// newClusterID returns a random ID of 26 letters and digits.
func newClusterID() string { return rand.Text() }
