package simulation

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"math/rand/v2"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/cluster/proposer"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/server/internal/seam"
)

// logRecord is a committed log entry or a restore.
type logRecord struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Data  []byte `json:"data,omitempty"`
	// SnapshotPath is the path of the leader's database just after a restore. Followers install it.
	SnapshotPath string `json:"snapshot,omitempty"`

	applyOutcome           // the entry's outcome on the leader
	leaderStateHash []byte // hash of all the leader's rows; set only if the entry is a verification
}

// applyOutcome is the effect of an entry. It must be the same on every node.
type applyOutcome struct {
	results []command.Result
	// changeDigest is a digest of the entry's events, and of the jobs and runs that they refer to.
	// It catches short-lived differences between nodes. A verification would miss these if a later
	// entry overwrote the differing rows first.
	changeDigest uint64
}

var digestSeed = maphash.MakeSeed()

// applyLogRecord applies an entry. If applying it panics, the panic is returned as an error, so
// that the failing case can be saved.
func applyLogRecord(m *fsm.Machine, r *logRecord) (out applyOutcome, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
		}
	}()
	ctx, feed := context.Background(), m.Feed().Subscribe(job.EventID{Index: r.Index - 1, N: math.MaxUint32})
	results, err := m.Apply([]fsm.Entry{{Index: r.Index, Term: r.Term, Data: r.Data}})
	if err != nil {
		return out, err
	}
	var digest maphash.Hash
	digest.SetSeed(digestSeed)
	var row []byte
	for feed.Cursor().Less(m.Feed().LastEvent()) && m.Feed().LastEvent().Index == r.Index {
		events, err := feed.Next(ctx)
		if err != nil {
			return out, err
		}
		for _, e := range events {
			if row = row[:0]; e.Row != nil {
				row, _ = e.Row.MarshalMsg(row)
			} else if e.Subject.Kind == job.KindRun {
				if run, err := m.WorkflowRun(ctx, e.Subject.ID); err == nil {
					row, _ = run.MarshalMsg(row)
				}
			}
			if err := json.NewEncoder(&digest).Encode(&e); err != nil {
				return out, err
			}
			digest.Write(row)
		}
	}
	return applyOutcome{results[0], digest.Sum64()}, nil
}

// fakeRaftLog replaces the Raft log. It outlives restarts of the server.
type fakeRaftLog struct {
	dir      string
	failTest func(format string, args ...any)

	mu                     sync.Mutex
	rand                   *rand.Rand
	lastIndex, currentTerm uint64
	records                []*logRecord
	// highestIssuedID is the highest ID ever issued, and highestRevisionByJob holds the highest
	// revision that each job has ever had. A restore does not reset these fields, so the test can
	// detect a reused ID or revision.
	highestIssuedID      job.ID
	highestRevisionByJob map[job.ID]uint64
	terminations         *terminationChecker
	outcomes             outcomeCounts
}

// commitLatency is the virtual time that committing an entry takes. Proposals that arrive in the
// meantime share the next entry, and a leader change can interrupt an entry in flight.
const commitLatency = time.Millisecond

// commit applies an entry to the leader's state machine and records it.
func (l *fakeRaftLog) commit(m cluster.Machine, data []byte) (results []command.Result, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.resetOutcomesAfterRestore(m.(*fsm.Machine))
	l.lastIndex++
	r := &logRecord{Index: l.lastIndex, Term: l.currentTerm, Data: data}
	l.records = append(l.records, r)
	if r.applyOutcome, err = applyLogRecord(m.(*fsm.Machine), r); err != nil {
		l.failTest("apply entry %d on the leader: %v", r.Index, err)
		return nil, err
	}
	events, err := m.(*fsm.Machine).Feed().Subscribe(job.EventID{Index: r.Index - 1, N: math.MaxUint32}).Poll(context.Background())
	if err != nil {
		l.failTest("read the events of entry %d: %v", r.Index, err)
	}
	l.outcomes.addEvents(events)
	l.checkNoIDOrRevisionReuse(m.(*fsm.Machine), r.Index, events)
	if err := l.terminations.checkEntry(m.(*fsm.Machine), events); err != nil {
		l.failTest("entry %d: %v", r.Index, err)
	}
	if *flagTraceOps {
		fmt.Printf("    entry %d: %s\n", r.Index, describeRecord(r))
	}
	return slices.Clone(r.results), nil
}

// checkNoIDOrRevisionReuse checks that the log entry at the given index does not reuse a job ID or
// a job revision. A number counts as used even if a restore has discarded the entry that issued it.
func (l *fakeRaftLog) checkNoIDOrRevisionReuse(m *fsm.Machine, index uint64, events []model.Event) {
	seen := map[job.ID]uint64{}
	for _, e := range events {
		if e.Type == job.JobSubmitted && e.Job <= l.highestIssuedID {
			l.failTest("entry %d issues ID %d after %d", index, e.Job, l.highestIssuedID)
		}
		if e.Row != nil {
			seen[e.Job] = max(seen[e.Job], e.Row.Rev)
		}
	}
	for id, rev := range seen {
		// Check that the job's revision has not decreased. Check only the jobs that this entry
		// changed, because a restore can leave other jobs with a lower revision from the backup.
		if j, err := m.Job(context.Background(), id); err == nil && slices.Contains(j.EventIndexes, index) && rev < l.highestRevisionByJob[id] {
			l.failTest("entry %d gives job %d revision %d after %d", index, id, rev, l.highestRevisionByJob[id])
		}
		l.highestRevisionByJob[id] = max(l.highestRevisionByJob[id], rev)
	}
	l.highestIssuedID = max(l.highestIssuedID, m.LastID())
}

// restore installs a backup, and records the snapshot that the leader would send to its followers.
func (l *fakeRaftLog) restore(ctx context.Context, m cluster.Machine, path string, info backupfile.Info) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	base, err := fsm.NextCounterBase(max(l.lastIndex, info.AppliedIndex, uint64(max(info.LastID, m.LastID()))), time.Now())
	if err != nil {
		return err
	}
	l.lastIndex = base
	l.terminations.noteRestore()
	if _, err := m.InstallSnapshot(ctx, path, fsm.SnapshotMarker{Index: l.lastIndex, Term: l.currentTerm}); err != nil {
		return err
	}
	r := &logRecord{Index: l.lastIndex, Term: l.currentTerm, SnapshotPath: filepath.Join(l.dir, fmt.Sprintf("snapshot-%d.db", l.lastIndex))}
	if _, err := m.CopyDatabaseTo(ctx, r.SnapshotPath); err != nil {
		return err
	}
	l.records = append(l.records, r)
	return nil
}

func (l *fakeRaftLog) setLeaderStateHash(index uint64, hash []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range slices.Backward(l.records) {
		if r.Index == index {
			r.leaderStateHash = hash
			return
		}
	}
}

func (l *fakeRaftLog) nextTerm() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.currentTerm++
	return l.currentTerm
}

func (l *fakeRaftLog) coinFlip() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rand.IntN(2) == 0
}

// fakeConsensus replaces *cluster.Node with a fakeRaftLog. It uses the real proposer, so entries are
// batched and prepared as in production.
type fakeConsensus struct {
	seam.Node // always nil, because the simulation never calls the membership methods

	nodeConfig     cluster.Config
	log            *fakeRaftLog
	proposer       *proposer.Proposer
	onLeaderChange func(id string)
	startupChecked chan struct{}
	// betweenTermsFuncCh carries functions for Run to call between two terms, after Run has stopped
	// the leader's services. Each function receives a callback that advances to a new term.
	betweenTermsFuncCh chan func(next func())
	leadingTerm        atomic.Uint64 // zero while there is no leader
	// inflightEntryLost is set when an entry is lost before it is committed. The later entries of
	// the same term are then lost too.
	inflightEntryLost atomic.Bool
}

func newFakeConsensus(cfg cluster.Config, log *fakeRaftLog) *fakeConsensus {
	c := &fakeConsensus{nodeConfig: cfg, log: log, startupChecked: make(chan struct{}), betweenTermsFuncCh: make(chan func(func()))}
	c.proposer = proposer.New(proposer.Config{
		Version: cfg.Version, PrepareEntry: cfg.PrepareEntry,
		ApplyToRaft:     func(data []byte) raft.ApplyFuture { return &commitFuture{consensus: c, data: data} },
		OnCommit:        func() {},
		Fail:            func(err error) { log.failTest("proposer: %v", err) },
		FitItemsInEntry: func(items []command.Item, _ int) (int, int) { return len(items), 0 },
		MaxEntryItems:   4000, MaxEntryBytes: 1 << 20, MaxEntryTouchedRowBytes: 32 << 20,
		MaxQueuedItems: 1 << 16, MaxQueuedBytes: 64 << 20,
	})
	return c
}

// commitFuture is a future that commits its entry only when the proposer waits for the result. The
// proposer waits in log order, so entries are committed in that order.
type commitFuture struct {
	consensus *fakeConsensus
	data      []byte
	results   []command.Result
}

func (f *commitFuture) Index() uint64 { return 0 }
func (f *commitFuture) Response() any { return f.results }

func (f *commitFuture) Error() (err error) {
	c := f.consensus
	time.Sleep(commitLatency)
	deposed := c.leadingTerm.Load() == 0
	if deposed && (c.inflightEntryLost.Load() || c.log.coinFlip()) {
		c.inflightEntryLost.Store(true)
		return raft.ErrLeadershipLost
	}
	f.results, err = c.log.commit(c.nodeConfig.Machine, f.data)
	if deposed {
		return raft.ErrLeadershipLost // the entry was committed, but the deposed leader sees only an error
	}
	return err
}

// Run acts as the leader for one term after another, until ctx ends.
func (c *fakeConsensus) Run(ctx context.Context) error {
	var proposing sync.WaitGroup
	proposing.Go(c.proposer.Run)
	defer proposing.Wait()
	defer c.proposer.Shutdown(job.ErrClosed)
	close(c.startupChecked)
	term := c.log.nextTerm()
	if err := c.bootstrap(); err != nil {
		return err
	}
	for {
		end := c.startLeading(ctx, term)
		select {
		case <-ctx.Done():
			end()
			return nil
		case f := <-c.betweenTermsFuncCh:
			end()
			f(func() { term = c.log.nextTerm() })
		}
	}
}

func (c *fakeConsensus) bootstrap() error {
	if c.nodeConfig.Machine.ClusterID() != "" {
		return nil
	}
	e := command.Entry{LeaderTime: job.TimeOf(time.Now()), WriterVersion: c.nodeConfig.Version, Items: []command.Item{
		{Command: &command.Migrate{ToVersion: schema.NewestSupportedVersion}}, {Command: &command.InitCluster{ClusterID: "simulation"}},
	}}
	data, err := e.Append(nil)
	if err == nil {
		_, err = c.log.commit(c.nodeConfig.Machine, data)
	}
	return err
}

// startLeading starts the leader's services, and returns a function that stops them.
func (c *fakeConsensus) startLeading(ctx context.Context, term uint64) (end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	c.inflightEntryLost.Store(false)
	c.leadingTerm.Store(term)
	c.proposer.StartAccepting()
	c.onLeaderChange(c.nodeConfig.ID)
	var leading sync.WaitGroup
	leading.Go(func() {
		if err := c.nodeConfig.OnLeadership(ctx, term); err != nil && ctx.Err() == nil {
			c.log.failTest("lead term %d: %v", term, err)
		}
	})
	return func() {
		cancel(job.ErrNotLeader)
		c.leadingTerm.Store(0)
		c.proposer.StopAccepting(job.ErrNotLeader)
		leading.Wait()
		c.proposer.Drain(context.WithoutCancel(ctx))
	}
}

// failover ends the term and starts the next one after an election of the given length.
func (c *fakeConsensus) failover(election time.Duration) {
	done := make(chan struct{})
	c.betweenTermsFuncCh <- func(nextTerm func()) {
		defer close(done)
		c.onLeaderChange("")
		time.Sleep(election)
		nextTerm()
	}
	<-done
}

// Restore mimics cluster.Node.Restore: it checks the file, and installs it while the leader's
// services are stopped. The services then restart in the same term.
func (c *fakeConsensus) Restore(ctx context.Context, path string, opts cluster.RestoreOptions) (anomalies int, err error) {
	copyPath := filepath.Join(c.log.dir, "restoring.db")
	if err := copyFile(path, copyPath); err != nil {
		return 0, err
	}
	info, err := backupfile.Verify(ctx, copyPath)
	if err == nil && opts.PauseSchedules {
		_, err = backupfile.PauseSchedules(ctx, copyPath, "restored from a backup")
	}
	if err != nil {
		return 0, err
	}
	done := make(chan error)
	c.betweenTermsFuncCh <- func(func()) { done <- c.log.restore(ctx, c.nodeConfig.Machine, copyPath, info) }
	return 0, <-done
}

func (c *fakeConsensus) Backup(ctx context.Context, path string) (backupfile.Info, error) {
	return c.nodeConfig.Machine.Backup(ctx, path, time.Now(), c.nodeConfig.Version)
}

// Verify records the hash of the leader's rows, which the replicas must reproduce.
func (c *fakeConsensus) Verify(ctx context.Context) (api.Verification, error) {
	results, err := c.Propose(ctx, command.Item{Command: &command.VerifyState{}})
	if err != nil {
		return api.Verification{}, err
	}
	index := results[0].Index
	hash, err := c.nodeConfig.Machine.WaitForStateHash(ctx, index)
	if err = errors.Join(results[0].Error(), err); err != nil {
		return api.Verification{}, err
	}
	if found := c.nodeConfig.Machine.Anomalies(index); found.Count > 0 {
		c.log.failTest("verification found anomalies: %+v", found)
	}
	c.log.setLeaderStateHash(index, hash)
	return api.Verification{Index: index, Equal: true, Hashes: map[string]string{c.nodeConfig.ID: hex.EncodeToString(hash)}}, nil
}

func (c *fakeConsensus) Propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	return c.proposer.Propose(ctx, items)
}

func (c *fakeConsensus) ReadIndex(context.Context) (uint64, error) {
	if !c.IsLeader() {
		return 0, job.ErrNotLeader
	}
	index, _ := c.nodeConfig.Machine.AppliedPosition()
	return index, nil
}

func (c *fakeConsensus) ConfirmLeadership(_ context.Context, term uint64) error {
	if c.leadingTerm.Load() != term {
		return job.ErrNotLeader
	}
	return nil
}

func (c *fakeConsensus) Status() cluster.Status {
	st := cluster.Status{ID: c.nodeConfig.ID, ClusterID: c.nodeConfig.Machine.ClusterID(), State: "candidate", Leader: c.Leader(), Term: c.leadingTerm.Load()}
	if st.Leader != "" {
		st.State = "leader"
	}
	st.AppliedIndex, _ = c.nodeConfig.Machine.AppliedPosition()
	st.CommitIndex = st.AppliedIndex
	return st
}

func (c *fakeConsensus) Leader() string {
	if c.IsLeader() {
		return c.nodeConfig.ID
	}
	return ""
}

func (c *fakeConsensus) IsLeader() bool                                { return c.leadingTerm.Load() != 0 }
func (c *fakeConsensus) OnLeaderChange(f func(id string))              { c.onLeaderChange = f }
func (c *fakeConsensus) StartupChecked() <-chan struct{}               { return c.startupChecked }
func (c *fakeConsensus) Members(context.Context) ([]api.Member, error) { return nil, nil }
func (c *fakeConsensus) ReportCorruption(err error) {
	c.log.failTest("the database is damaged: %v", err)
}
func (c *fakeConsensus) DiskLevel() disk.SpaceLevel { return c.nodeConfig.DiskLevel() }
func (c *fakeConsensus) Close()                     {}

// describeRecord summarizes the commands of an entry and their results on the leader.
func describeRecord(r *logRecord) string {
	e, err := command.Decode(r.Data)
	if err != nil {
		return err.Error()
	}
	var b []byte
	for i, item := range e.Items[:min(len(e.Items), 20)] {
		b = fmt.Appendf(b, "%s%.200s", item.Command.Kind(), fmt.Sprintf("%+v", item.Command)[1:])
		if i < len(r.results) && r.results[i].Err != nil {
			b = fmt.Appendf(b, " (rejected: %s)", r.results[i].Err.Code)
		}
		b = append(b, "; "...)
	}
	return string(b)
}
