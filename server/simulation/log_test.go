package simulation

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

// logRecord is a committed log entry or a restore.
type logRecord struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Data  []byte `json:"data,omitempty"`
	// SnapshotPath is the path of the leader's database just after a restore. Followers install it.
	SnapshotPath string `json:"snapshot,omitempty"`

	applyOutcome        // the entry's outcome on the first node that applied it
	stateHash    string // the hash on which all nodes agreed; set only if the entry is a verification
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

// commitLatency is the virtual time that a node takes to apply entries. Proposals that arrive in the
// meantime share the next entry, and a fault can strike while an entry is in flight.
const commitLatency = time.Millisecond

// recordingMachine is a node's state machine. It reports every entry and restore to the log.
type recordingMachine struct {
	*fsm.Machine
	log  *recordedLog
	node *node
}

func (m recordingMachine) Apply(entries []fsm.Entry) (results [][]command.Result, err error) {
	time.Sleep(commitLatency)
	results = make([][]command.Result, len(entries))
	for i, entry := range entries {
		if applied, _ := m.AppliedPosition(); entry.Index <= applied {
			continue
		}
		r := &logRecord{Index: entry.Index, Term: entry.Term, Data: slices.Clone(entry.Data)}
		r.applyOutcome, err = applyLogRecord(m.Machine, r)
		if !m.node.crashing.Load() {
			m.log.observe(m.Machine, r)
		}
		if err != nil {
			m.log.failTest("apply entry %d: %v", r.Index, err)
			return nil, err
		}
		results[i] = slices.Clone(r.results)
	}
	return results, nil
}

func (m recordingMachine) InstallSnapshot(ctx context.Context, path string, at fsm.SnapshotMarker) (fsm.SnapshotMarker, error) {
	isBackup, _ := database.IsBackup(ctx, path) // InstallSnapshot reports an unreadable file
	marker, err := m.Machine.InstallSnapshot(ctx, path, at)
	if err == nil && isBackup {
		err = m.log.observeRestore(ctx, m.Machine, marker)
	}
	return marker, err
}

// recordedLog holds every committed entry. Unlike the nodes' Raft logs, it is never compacted.
type recordedLog struct {
	dir           string
	failTest      func(format string, args ...any)
	watchedEvents atomic.Int64

	mu      sync.Mutex
	records []*logRecord
	// highestIssuedID is the highest ID ever issued, and highestRevisionByJob holds the highest
	// revision that each job has ever had. A restore does not reset these fields, so the test can
	// detect a reused ID or revision.
	highestIssuedID      job.ID
	highestRevisionByJob map[job.ID]uint64
	terminations         *terminationChecker
	children             *childChecker
	overlaps             overlapChecker
	approvals            approvalUses
	outcomes             outcomeCounts
	// alarm receives a value when the log reaches the length alarmAt.
	alarm   chan struct{}
	alarmAt int
}

// after returns a channel that receives a value when the nth entry from now has been applied.
func (l *recordedLog) after(n int) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.alarm, l.alarmAt = make(chan struct{}, 1), len(l.records)+n
	return l.alarm
}

// findRecord returns the position of the first record with at least the given log index.
func findRecord(records []*logRecord, index uint64) int {
	i, _ := slices.BinarySearchFunc(records, index, func(r *logRecord, index uint64) int { return cmp.Compare(r.Index, index) })
	return i
}

// observe records and checks an entry that m has just applied. If a node has applied that index
// before, the entry and its outcome must be the same.
func (l *recordedLog) observe(m *fsm.Machine, r *logRecord) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := findRecord(l.records, r.Index); i < len(l.records) {
		if first := l.records[i]; !bytes.Equal(r.Data, first.Data) || !reflect.DeepEqual(r.applyOutcome, first.applyOutcome) {
			l.failTest("entry %d was first applied as\n%s%+v\nand then as\n%s%+v", r.Index, describeRecord(first), first.applyOutcome, describeRecord(r), r.applyOutcome)
		}
		return
	}
	if l.records = append(l.records, r); len(l.records) == l.alarmAt {
		l.alarm <- struct{}{}
	}
	events, err := m.Feed().Subscribe(job.EventID{Index: r.Index - 1, N: math.MaxUint32}).Poll(context.Background())
	if err != nil {
		l.failTest("read the events of entry %d: %v", r.Index, err)
	}
	for _, e := range events {
		if e.Type == watchedEvent {
			l.watchedEvents.Add(1)
		}
	}
	l.outcomes.addEvents(events)
	l.checkNoIDOrRevisionReuse(m, r.Index, events)
	if err := cmp.Or(checkPause(m, r, events), l.terminations.checkEntry(m, events), l.children.checkEntry(m, r, events), l.overlaps.checkEntry(m, events), l.approvals.checkEntry(m, events)); err != nil {
		l.failTest("entry %d: %v", r.Index, err)
	}
	if *flagTraceOps {
		fmt.Printf("    entry %d: %s\n", r.Index, describeRecord(r))
	}
}

// checkNoIDOrRevisionReuse checks that the log entry at the given index does not reuse a job ID or
// a job revision. A number counts as used even if a restore has discarded the entry that issued it.
func (l *recordedLog) checkNoIDOrRevisionReuse(m *fsm.Machine, index uint64, events []model.Event) {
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

// observeRestore records the snapshot that the leader sends to its followers after a restore.
func (l *recordedLog) observeRestore(ctx context.Context, m *fsm.Machine, at fsm.SnapshotMarker) error {
	path := filepath.Join(l.dir, fmt.Sprintf("snapshot-%d.db", at.Index))
	if _, err := m.CopyDatabaseTo(ctx, path); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, &logRecord{Index: at.Index, Term: at.Term, SnapshotPath: path})
	l.outcomes = l.outcomesInHistory(m)
	l.terminations.noteRestore()
	l.children = newChildChecker()
	l.overlaps = overlapChecker{}
	clear(l.approvals)
	return nil
}

func (l *recordedLog) setStateHash(index uint64, hash string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records[findRecord(l.records, index)].stateHash = hash
}

func (l *recordedLog) lastIndex() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.records[len(l.records)-1].Index
}

// describeRecord summarizes the commands of an entry and their results.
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

// checkPause returns an error if an entry starts or expires anything while the cluster is paused.
func checkPause(m *fsm.Machine, r *logRecord, events []model.Event) error {
	if !m.Settings().Paused || r.Data == nil {
		return nil
	}
	if slices.ContainsFunc(events, func(e model.Event) bool { return e.Type == job.JobDispatched }) {
		return errors.New("a job was dispatched while the cluster was paused")
	}
	entry, err := command.Decode(r.Data)
	if err != nil {
		return err
	}
	for _, item := range entry.Items {
		switch item.Command.(type) {
		case *command.RecordTick, *command.AdvanceRun, *command.Expire, *command.ExpireArtifact, *command.TrimFeed:
			return fmt.Errorf("%s was proposed while the cluster was paused", item.Command.Kind())
		}
	}
	return nil
}
