package tables

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
	"github.com/orrery-io/orrery/internal/sys/syncmap"
)

// Set holds every table of one database.
type Set struct {
	Jobs                    *JobTable
	IdempotencyAndDedupKeys *KeyTable
	JobSteps                *rowcache.Table[StepKey, jobcodec.Step] // holds only unflushed steps
	JobChildren             *rowcache.Table[StepKey, jobcodec.Child]
	LogHeads                *rowcache.Table[record.AttemptKey, record.LogManifest]
	LogChunks               *rowcache.Table[int64, model.LogChunk]
	Queues                  *QueueTable
	Agents                  rowcache.SortedTable[model.Key, model.Agent]
	Schedules               rowcache.SortedTable[model.Key, model.Schedule]
	Ticks                   *rowcache.Table[record.TickKey, model.Tick] // holds only unflushed ticks
	Namespaces              Named[model.Namespace]
	Quotas                  Named[model.Quota] // by namespace
	Limits                  Named[model.Limit]
	Twins                   Named[model.Twin]
	Workflows               Named[model.Workflow]
	WorkflowVersions        Named[model.WorkflowVersion]
	Runs                    *rowcache.Table[job.ID, model.Run]
	RunItems                *RunItemTable
	RateLimitStates         Named[record.RateLimiterRow]
	RolloutLocks            Named[record.LockRow] // by "LOCK/AGENT"
	StickyKeys              Named[record.StickyRow]
	Types                   Named[model.Type]
	Declarations            Named[model.Declaration]
	Settings                Named[model.SettingsRow]
	Operations              Named[model.Operation]
	TypeCounts              *TypeCountTable
	ErrorGroups             *ErrorGroupTable
	ResultLogs              *ResultLogTable
	History                 *HistoryTable
	HistoryPeriods          *HistoryPeriodTable
	Batches                 *BatchTable
	StoredBytes             *StoredBytesTable
	Artifacts               Named[model.Artifact]
	ArtifactChunks          *rowcache.Table[record.ChunkKey, model.ArtifactChunk] // holds only unflushed chunks
	ArtifactUsage           Named[model.ArtifactUsage]                            // by namespace
	Secrets                 Named[model.Secret]
	Channels                Named[model.Channel]
	Alerts                  Named[model.Alert]
	ResourceOwners          Named[record.ResourceOwner]
	Identities              Named[model.Identity]
	Tokens                  Named[model.Token] // by ID
	RevokedKeys             Named[model.Token] // by ID; CreatedAt is the time of revocation
	Audit                   Named[model.AuditEntry]
	AuditStreams            Named[model.AuditStream]
	accessState             Named[model.AccessState]
	JoinTokens              Named[model.JoinToken]  // by ID
	WatchTokens             Named[model.WatchToken] // by ID; holds only unflushed tokens
	Enrollments             Named[model.Enrollment] // by agent

	db            *database.DB
	tables        []*table
	usage         syncmap.Map // *Usage by namespace
	residentBytes atomic.Int64
	// residentBytesByTable divides residentBytes by table name. Its keys are fixed once the tables exist.
	residentBytesByTable map[string]*atomic.Int64

	// StandInIdentity, if set, is the result of Identity for every name. Only a sandbox sets it.
	StandInIdentity *model.Identity
}

// Config sets the cache limits, which determine how many rows stay in memory after they have been
// flushed.
type Config struct {
	// MaxCachedJobs limits the number of cached jobs.
	MaxCachedJobs int
	// MaxJobCacheBytes limits the total size of cached jobs. The size limits for workflow runs, run
	// items, workflow versions and batches are fractions of this value.
	MaxJobCacheBytes int
	// MaxLogCacheBytes limits the total size of cached log chunks.
	MaxLogCacheBytes int
	// MaxKeyIndexBytes limits the memory of the key index.
	MaxKeyIndexBytes int
	// NoSegments stores every job as a row. Tests compare such a database with a packed one.
	NoSegments bool
}

func (s *Set) add(t table) { s.tables = append(s.tables, &t) }

// Load creates the tables for db and reads all resident rows into memory.
func Load(ctx context.Context, db *database.DB, cfg Config) (*Set, error) {
	s := newSet(db, cfg)
	for _, t := range s.tables {
		if t.load == nil || addedInSchemaVersion[t.Name] > db.SchemaVersion() {
			continue
		}
		if err := t.load(ctx); err != nil {
			return nil, fmt.Errorf("load %s: %w", t.Name, database.ExplainError(db.Path, err))
		}
	}
	return s, nil
}

// CheckResident returns an error if Load would fail to decode a resident row.
func CheckResident(ctx context.Context, q database.Queryer, schemaVersion int) error {
	for _, t := range newSet(nil, Config{}).tables {
		if t.checkResident == nil || addedInSchemaVersion[t.Name] > schemaVersion {
			continue
		}
		if err := t.checkResident(ctx, q); err != nil {
			return fmt.Errorf("table %s: %w", t.Name, err)
		}
	}
	return nil
}

// DirtyBytes returns the size of the rows that no flush has collected yet. Call it from the
// goroutine that applies log entries, or while that goroutine is paused.
func (s *Set) DirtyBytes() (n int) {
	for _, t := range s.tables {
		n += t.dirtyBytes()
	}
	return n
}

// ResidentBytes returns the size of the rows that stay in memory until they are deleted.
func (s *Set) ResidentBytes() int64 { return s.residentBytes.Load() }

// LargestResidentTable returns the name and size of the table that has the most ResidentBytes.
func (s *Set) LargestResidentTable() (name string, bytes int64) {
	for _, t := range s.tables {
		if size := s.residentBytesByTable[t.Name]; size != nil && size.Load() > bytes {
			name, bytes = t.Name, size.Load()
		}
	}
	return name, bytes
}

// newResidentCounter returns a function that adds to the ResidentBytes of a table.
func (s *Set) newResidentCounter(table string) func(growth int) {
	size := new(atomic.Int64)
	s.residentBytesByTable[table] = size
	return func(growth int) {
		size.Add(int64(growth))
		s.residentBytes.Add(int64(growth))
	}
}

// FlushInfo holds the details of a flush that TakeDirty needs.
type FlushInfo struct {
	// LastEntryTime is the timestamp of the last applied log entry.
	LastEntryTime job.Time
	// LastIssuedID is the highest ID that has been issued.
	LastIssuedID job.ID
}

// TakeDirty collects the dirty rows for Write and returns their number. It must not run while a log
// entry is being applied.
func (s *Set) TakeDirty(flush FlushInfo) (rows int) {
	s.Jobs.currentFlush = flush
	for _, t := range s.tables {
		rows += t.takeDirty()
	}
	return rows
}

// Write stores the rows that TakeDirty collected.
func (s *Set) Write(tx *database.Tx) error {
	for _, t := range s.tables {
		if err := t.write(tx); err != nil {
			return err
		}
	}
	return indexJobs(tx, s.Jobs.flushingChanges)
}

// MarkFlushed makes the collected rows evictable. It must be called after the transaction passed to
// Write has committed.
func (s *Set) MarkFlushed() {
	for _, t := range s.tables {
		if t.markFlushed != nil {
			t.markFlushed()
		}
	}
}

// LastLogLineSeq returns the sequence number of the last line in the log of j.Attempts[i], or 0 if
// there is none.
func (s *Set) LastLogLineSeq(ctx context.Context, j *model.Job, i int) (int64, error) {
	if seq, err := record.LastInlineLogSeq(j, i); seq != 0 || err != nil || !j.Attempts[i].HasLog {
		return seq, err
	}
	head, err := s.LogHeads.Get(ctx, record.AttemptKey{Job: j.ID, Fence: j.Attempts[i].Fence})
	if err != nil || head == nil {
		return 0, err
	}
	return head.LastSeq, nil
}

// SettingsRow returns the cluster settings, or an empty row if none were ever set.
func (s *Set) SettingsRow() *model.SettingsRow {
	if row := s.Settings.Row(record.SettingsKey); row != nil {
		return row
	}
	return new(model.SettingsRow)
}

// JobTypeByKey returns the row of a job type, or nil if there is none. A job type has a row only if
// it has a definition or is paused.
func (s *Set) JobTypeByKey(key model.Key) *model.Type {
	if s.Types.Stats.Bytes() == 0 {
		return nil // fast path: most clusters define no types
	}
	return s.Types.Row(key)
}

// TypePaused reports whether the type of a job is paused.
func (s *Set) TypePaused(j *model.Job) bool {
	t := s.JobTypeByKey(model.KeyOf(j.Namespace, j.Type))
	return t != nil && t.Paused
}

// HasNamespace reports whether a namespace exists. "" is the default namespace.
func (s *Set) HasNamespace(name string) bool {
	if name == "" {
		return true
	}
	return s.Namespaces.Row(model.Key(name)) != nil
}

// InDeletedNamespace reports whether the run or batch with the given ID belongs to a namespace that was
// deleted, even if a new namespace has the same name.
func (s *Set) InDeletedNamespace(namespace string, id job.ID) bool {
	if namespace == "" {
		return false
	}
	row := s.Namespaces.Row(model.Key(namespace))
	return row == nil || id <= row.CreatedAfterID
}

// Identity returns the identity with the given name, or nil if there is none.
func (s *Set) Identity(name string) *model.Identity {
	if s.StandInIdentity != nil {
		return s.StandInIdentity
	}
	return s.Identities.Row(model.Key(name))
}

// Token returns the token with the given ID, or nil if there is none.
func (s *Set) Token(id string) *model.Token {
	return s.Tokens.Row(model.Key(id))
}

// JoinToken returns the join token with the given ID, or nil if there is none.
func (s *Set) JoinToken(id string) *model.JoinToken {
	return s.JoinTokens.Row(model.Key(id))
}

// Enrollment returns an agent's enrollment, or nil if there is none. An approved enrollment is
// reported as revoked once its key is gone, regardless of which command deleted the key.
func (s *Set) Enrollment(agent model.Key) *model.Enrollment {
	row := s.Enrollments.Row(agent)
	if row != nil && row.State == job.EnrollmentApproved && s.Token(row.KeyID) == nil {
		row = new(*row)
		row.State = job.EnrollmentRevoked
		row.DecidedBy = ""
	}
	return row
}

const accessStateKey = "cluster"

// AccessState returns a copy of the only row of the table access_state, or the zero value.
func (s *Set) AccessState() model.AccessState {
	if row := s.accessState.Row(accessStateKey); row != nil {
		return *row
	}
	return model.AccessState{}
}

// SetAccessState replaces the row that AccessState returns.
func (s *Set) SetAccessState(row model.AccessState) { s.accessState.Put(accessStateKey, &row) }
