package tables

import (
	"sync/atomic"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// newSet returns empty tables. A flush writes them in the order in which they are added.
func newSet(db *database.DB, cfg Config) *Set {
	s := &Set{db: db, residentBytesByTable: map[string]*atomic.Int64{}}
	s.addJobTable(cfg)
	s.addKeyTable(cfg)
	s.addLogTables(cfg)
	s.addBatchTable(cfg)
	s.addRunTables(cfg)
	s.addStepTables(cfg)
	s.addArtifactTables()
	s.addWatchTokenTable()
	s.addQueueTable()
	s.addTypeCountTable()
	s.addErrorGroupTable()
	s.addResultLogTable()
	s.addHistoryTable()
	s.addHistoryPeriodTable()
	s.addResidentTables()
	return s
}

func (s *Set) addResidentTables() {
	s.Settings = resident[model.SettingsRow](s, "settings")
	s.Namespaces = resident[model.Namespace](s, "namespaces")
	s.Quotas = resident[model.Quota](s, "quotas")
	s.StoredBytes = &StoredBytesTable{rows: resident[record.StoredBytesRow](s, "stored_bytes")}
	s.Identities = resident[model.Identity](s, "identities")
	s.Tokens = resident[model.Token](s, "tokens")
	s.RevokedKeys = resident[model.Token](s, "revoked_keys")
	s.AuditStreams = resident[model.AuditStream](s, "audit_streams")
	s.accessState = resident[model.AccessState](s, "access_state")

	s.Agents = rowcache.WithSortedIndex(namespaced[model.Agent](s, "agents"), model.Key.Compare)
	s.Schedules = rowcache.WithSortedIndex(namespaced[model.Schedule](s, "schedules"), model.Key.Compare)
	s.Types = namespaced[model.Type](s, "types")
	s.Declarations = namespaced[model.Declaration](s, "declarations")
	s.Limits = namespaced[model.Limit](s, "limits")
	s.RateLimitStates = namespaced[record.RateLimiterRow](s, "rates")
	s.StickyKeys = namespaced[record.StickyRow](s, "sticky")
	s.Workflows = namespaced[model.Workflow](s, "workflows")
	s.RolloutLocks = namespaced[record.LockRow](s, "rollout_locks")
	s.Twins = namespaced[model.Twin](s, "twins")
	s.Secrets = namespaced[model.Secret](s, "secrets")
	s.Channels = namespaced[model.Channel](s, "channels")
	s.Alerts = namespaced[model.Alert](s, "alerts")
	s.ResourceOwners = namespaced[record.ResourceOwner](s, "resource_owners")
	s.JoinTokens = namespaced[model.JoinToken](s, "join_tokens")
	s.Enrollments = namespaced[model.Enrollment](s, "enrollments")
	s.Operations = namespaced[model.Operation](s, "operations")
}

func (s *Set) addWatchTokenTable() {
	s.WatchTokens = uncached(s, storage[model.Key, model.WatchToken]{
		Spec:  Spec{Name: "watch_tokens", KeyColumns: "name", indexColumns: "due"},
		key:   nameKey,
		index: func(t *model.WatchToken) []any { return []any{int64(t.ExpiresAt)} },
	})
}

// addLogTables adds the logs of jobs, the history of schedules and the audit log.
func (s *Set) addLogTables(cfg Config) {
	s.LogHeads = addCache(s, storage[record.AttemptKey, record.LogManifest]{
		Spec: Spec{Name: "log_heads", KeyColumns: "job, fence"},
		key:  func(k record.AttemptKey) []any { return []any{int64(k.Job), int64(k.Fence)} },
	}, rowcache.Config[record.AttemptKey, record.LogManifest]{
		Hash:     func(k record.AttemptKey) uint32 { return hashID(k.Job) },
		RowBytes: RowBytes[record.LogManifest],
		MaxRows:  4096,
	})

	s.LogChunks = addCache(s, storage[int64, model.LogChunk]{
		Spec:     Spec{Name: "log_chunks", KeyColumns: "id"},
		key:      idKey[int64],
		compress: true,
	}, rowcache.Config[int64, model.LogChunk]{
		Hash:     hashID[int64],
		RowBytes: RowBytes[model.LogChunk],
		MaxRows:  1024,
		MaxBytes: int64(cfg.MaxLogCacheBytes),
	})

	s.Ticks = uncached(s, storage[record.TickKey, model.Tick]{
		Spec: Spec{Name: "ticks", KeyColumns: "schedule, seq"},
		key:  func(k record.TickKey) []any { return []any{string(k.Schedule), k.Seq} },
	})

	s.Audit = uncached(s, storage[model.Key, model.AuditEntry]{
		Spec:  Spec{Name: "audit", KeyColumns: "name", indexColumns: "id, namespace"},
		key:   nameKey,
		index: func(e *model.AuditEntry) []any { return []any{int64(e.ID), e.Namespace} },
	})
}
