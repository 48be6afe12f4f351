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
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/remedy"
)

// standing is what the log and the database of this node say about each other.
type standing struct {
	first, last       uint64 // the log; zero when it is empty
	term, voted       uint64 // raft's
	applied, appliedT uint64 // the database
	marker            fsm.Marker
	marked            bool
	known, installed  uint64 // logstore.KeyMarker, logstore.KeyInstalled
	knownTerm         uint64 // logstore.KeyMarkerTerm
	discard           uint64 // logstore.KeyDiscard
	floor             logstore.Position
}

// plan is what must happen before raft starts.
type plan struct {
	found bool // the folder is empty
	// refill drops the database and the log: the leader has more than is left here.
	refill bool
	from   standing // what refill goes by
	wipe   bool     // an install was interrupted before the old log was dropped
	mark   bool     // the marker may advance to what is applied
}

// startup compares the log with the database, and does what has to be done before raft
// starts.
type startup struct {
	shared
	plan    plan
	settled chan struct{} // see Node.Settled
}

func (s *startup) standing() (st standing, err error) {
	read := func(to *uint64, from func() (uint64, error)) {
		if err == nil {
			*to, err = from()
		}
	}
	number := func(key []byte) func() (uint64, error) {
		return func() (uint64, error) { return s.node.store.Uint64OrZero(key) }
	}
	read(&st.first, s.node.store.FirstIndex)
	read(&st.last, s.node.store.LastIndex)
	read(&st.term, number(logstore.KeyCurrentTerm))
	read(&st.voted, number(logstore.KeyLastVoteTerm))
	read(&st.known, number(logstore.KeyMarker))
	read(&st.installed, number(logstore.KeyInstalled))
	read(&st.knownTerm, number(logstore.KeyMarkerTerm))
	read(&st.discard, number(logstore.KeyDiscard))
	if err == nil {
		st.floor, err = s.node.store.VoteFloor()
	}
	st.applied, st.appliedT = s.cfg.Machine.Applied()
	st.marker, st.marked = s.cfg.Machine.Marker()
	if err != nil {
		err = fmt.Errorf("read the log: %w", err)
	}
	return st, err
}

// logError reports that the log is missing, incomplete or unrelated to the database. New adds the
// advice, and Recover continues without that log.
type logError struct{ error }

func logErrorf(format string, args ...any) error { return &logError{fmt.Errorf(format, args...)} }

// unusableLog reports whether err is a fault of the log's content rather than of the database or
// the operating system.
func unusableLog(err error) bool {
	_, mismatch := errors.AsType[*logError](err)
	_, damaged := errors.AsType[*logstore.CorruptionError](err)
	return mismatch || damaged
}

// logRemedy returns the advice for a node whose log is unusable.
func (c *Config) logRemedy() string {
	applied, _ := c.Machine.Applied()
	_, conf := c.Machine.Configuration()
	switch {
	case applied == 0:
		return remedy.LostDatabase
	case c.Transport != nil, conf != nil && len(raft.DecodeConfiguration(conf).Servers) > 1:
		return remedy.RejoinOrRecover(c.dataDir())
	}
	return remedy.RecoverAlone(c.dataDir())
}

// dataDir returns the node's data directory, for messages.
func (c *Config) dataDir() string { return filepath.Dir(c.Dir) }

// examine compares the log with the database and changes nothing. Every acknowledged entry must be
// in one of the two, so a node that has lost data never starts as if nothing had happened.
func (s *startup) examine() (plan, error) {
	if err := s.checkOwner(); err != nil {
		return plan{}, err
	}
	if err := s.node.members.CheckRemoved(); err != nil && !s.cfg.recovering {
		return plan{}, err
	}
	st, err := s.standing()
	if err != nil {
		return plan{}, err
	}
	p, err := s.compareAll(st)
	if err == nil && s.cfg.Transport == nil && !s.cfg.recovering {
		err = s.checkAlone()
	}
	return p, err
}

// checkAlone refuses to start a node without its cluster: it would wait for the others
// for ever.
func (s *startup) checkAlone() error {
	others, err := s.node.others()
	if err != nil || len(others) == 0 {
		return err
	}
	names := make([]string, len(others))
	for i, s := range others {
		names[i] = string(s.ID)
	}
	return fmt.Errorf("this node belongs to a cluster with %s; start it with --cluster, or, if those nodes are permanently lost, run %s to continue without them",
		strings.Join(names, ", "), remedy.RecoverCommand(s.cfg.dataDir()))
}

func (s *startup) compareAll(st standing) (plan, error) {
	// The database came from another node, and the log doesn't reach it yet.
	fromAfar := st.marked && st.applied <= st.installed
	switch {
	case st.marker.Index < st.known, st.last > 0 && st.first > st.applied+1 && !fromAfar, st.discard > 0:
		return s.lostDatabase(st)
	case st.applied < st.marker.Index:
		return plan{}, fmt.Errorf("the database contradicts itself: it has applied entry %d, but its marker is at %d; %s", st.applied, st.marker.Index, remedy.LostDatabase)
	case st.last == 0 && st.applied == 0 && !st.marked:
		if st.floor == (logstore.Position{}) && s.cfg.JoinedBefore {
			return plan{}, s.lostLog(st)
		}
		// A founder that died at once may have written the term, but no entry.
		return plan{found: st.term <= 1 && st.voted == 0 && st.floor == logstore.Position{}}, nil
	case st.last == 0 && fromAfar && st.known > 0:
		return plan{}, nil // an install emptied the log
	case st.last == 0 && st.known == 0 && st.applied < st.installed && st.installed != math.MaxUint64:
		return plan{}, s.lostLog(st) // a recovery moved the log aside and was interrupted
	case st.last < st.applied && !fromAfar:
		return plan{}, s.lostLog(st)
	}
	return s.compare(st, fromAfar)
}

// compare looks at the terms of the entries where log and database meet.
func (s *startup) compare(st standing, fromAfar bool) (plan, error) {
	if fromAfar {
		same, err := s.matches(st, st.marker.Index, st.marker.Term)
		if err != nil {
			return plan{}, err
		}
		if st.last < st.marker.Index || st.first > st.marker.Index+1 || !same {
			return plan{wipe: true}, nil
		}
	}
	same, err := s.matches(st, st.applied, st.appliedT)
	switch {
	case err != nil:
		return plan{}, err
	case fromAfar && (!same || st.last < st.applied):
		return plan{}, nil // the marker stays where it is; entries up to applied come again and are passed over
	case !same:
		return plan{}, logErrorf("the log in %s and the database don't belong together: they have different terms for entry %d", s.cfg.Dir, st.applied)
	}
	return plan{mark: st.applied > st.marker.Index}, nil
}

// matches reports whether the entry at index is of that term, as far as the log still
// has it.
func (s *startup) matches(st standing, index, term uint64) (bool, error) {
	if index < st.first || index > st.last {
		return true, nil
	}
	t, err := s.node.store.Term(index)
	return t == term, err
}

// lostDatabase handles a database that is missing, outdated or marked as damaged. A node of a
// cluster fetches it from the leader, and a single node refuses to start.
func (s *startup) lostDatabase(st standing) (plan, error) {
	replayable := st.last > 0 && st.first <= st.applied+1 && st.last >= st.applied
	switch {
	case s.cfg.recovering && replayable:
		return s.compare(st, false)
	case s.cfg.recovering:
		return plan{}, logErrorf("the log in %s does not continue from entry %d, where the database ends; this node once had entry %d",
			s.cfg.Dir, st.applied, max(st.known, st.last, st.applied))
	}
	others, err := s.node.others()
	switch {
	case err != nil:
		return plan{}, err
	case len(others) > 0 && s.cfg.Transport != nil:
		return plan{refill: true, from: st}, nil
	case len(others) > 0:
		return plan{}, s.checkAlone()
	}
	problem := fmt.Sprintf("the database is older than the log in %s: it ends at entry %d, but it once had entry %d", s.cfg.Dir, st.applied, max(st.known+1, st.first)-1)
	if st.applied == 0 {
		problem = fmt.Sprintf("the database that belongs to the log in %s is missing", s.cfg.Dir)
	}
	command := remedy.RecoverCommand(s.cfg.dataDir())
	switch {
	case replayable:
		return plan{}, fmt.Errorf("%s; the log still has the missing entries: run %s to replay them", problem, command)
	case st.applied == 0:
		return plan{}, fmt.Errorf("%s; if you cannot put the db directory back, %s", problem, remedy.Restore)
	}
	return plan{}, fmt.Errorf("%s; if you have neither the current db directory nor a newer backup, run %s to continue without the later entries", problem, command)
}

func (s *startup) lostLog(st standing) error {
	if st.last == 0 {
		return logErrorf("the log of this node is missing from %s", s.cfg.Dir)
	}
	return logErrorf("the log %s was cut: it ends at entry %d, but the database has applied %d",
		filepath.Join(s.cfg.Dir, logstore.FileName), st.last, st.applied)
}

// checkOwner rejects the log of another node.
func (s *startup) checkOwner() error {
	owner, err := s.node.store.StringOrEmpty(logstore.KeyNode)
	if err != nil {
		return err
	}
	if owner != "" && owner != s.cfg.ID {
		return logErrorf("the log in %s belongs to node %s, but the rest of the data directory belongs to node %s", s.cfg.Dir, owner, s.cfg.ID)
	}
	return nil
}

// claim marks a new log as this node's.
func (s *startup) claim() error {
	owner, err := s.node.store.StringOrEmpty(logstore.KeyNode)
	if err != nil || owner != "" {
		return err
	}
	return s.node.store.Set(logstore.KeyNode, []byte(s.cfg.ID))
}

// carryOut does what examine found to be necessary.
func (s *startup) carryOut(ctx context.Context, p plan) error {
	if err := s.claim(); err != nil {
		return err
	}
	if p.refill {
		if err := s.refill(ctx, p.from); err != nil {
			return err
		}
	}
	close(s.settled)
	floor, err := s.node.store.VoteFloor()
	if err != nil {
		return err
	}
	if floor != (logstore.Position{}) {
		s.node.floor.Store(&floor)
	}
	if p.wipe {
		s.log.WarnContext(ctx, "dropping the log from before an interrupted install", obs.Path(s.cfg.Dir))
		if err := s.node.store.DeleteAll(); err != nil {
			return err
		}
	}
	if p.found {
		return s.found(ctx)
	}
	if !p.mark {
		return nil
	}
	// The database has everything up to applied: nothing is replayed.
	applied, term := s.cfg.Machine.Applied()
	index, conf := s.cfg.Machine.Configuration()
	if conf == nil {
		return nil
	}
	return s.node.snaps.Mark(ctx, fsm.Marker{Index: applied, Term: term, ConfigurationIndex: index, Configuration: conf})
}

// lastCommand finds the newest command up to index, because markers are also set at
// entries that the machine never sees. When the log doesn't have it, index serves: it
// is a bound.
func (s *startup) lastCommand(index uint64) (uint64, error) {
	first, err := s.node.store.FirstIndex()
	if err != nil {
		return 0, err
	}
	for i := index; i >= first && i > 0; i-- {
		var l raft.Log
		switch err := s.node.store.GetLog(i, &l); {
		case errors.Is(err, raft.ErrLogNotFound):
			return index, nil
		case err != nil:
			return 0, err
		case l.Type == raft.LogCommand:
			return i, nil
		}
	}
	return index, nil
}

// found writes the first entry of a new cluster, if this node is the one who begins
// it. It waits until that is decided.
func (s *startup) found(ctx context.Context) error {
	founders, id := s.cfg.InitialVoters, ""
	switch {
	case s.cfg.Transport == nil:
		founders = []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(s.cfg.ID), Address: s.node.transport.LocalAddr()}}
	case len(founders) == 0 && s.cfg.Bootstrap != nil:
		var err error
		if founders, id, err = s.cfg.Bootstrap(ctx); err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return fmt.Errorf("begin a cluster: %w", err)
		}
	}
	if len(founders) == 0 {
		return nil
	}
	if err := s.node.store.SetUint64(logstore.KeyCurrentTerm, 1); err != nil {
		return err
	}
	// The id travels with the entry: another founder may win the first election.
	return s.node.store.StoreLog(&raft.Log{
		Index: 1, Term: 1, Type: raft.LogConfiguration, Extensions: []byte(id),
		Data: raft.EncodeConfiguration(raft.Configuration{Servers: founders}),
	})
}

// foundedAs returns the id of a cluster that has none yet: the one that came with its
// first entry, or a new one.
func (s *startup) foundedAs() (string, error) {
	var first raft.Log
	err := s.node.store.GetLog(1, &first)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return "", fmt.Errorf("read the first entry: %w", err)
	}
	if id := string(first.Extensions); id != "" {
		return id, nil
	}
	return newClusterID(), nil
}

// newClusterID returns a random name of 26 letters and digits.
func newClusterID() string { return rand.Text() }
