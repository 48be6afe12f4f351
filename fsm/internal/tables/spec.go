package tables

import (
	"strings"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// Spec describes a SQLite table and provides the constructor for the corresponding in-memory table.
type Spec struct {
	Name string // name of the SQLite table
	// KeyColumns and valueColumns are comma-separated lists of the table's columns. valueColumns
	// defaults to the single column "doc".
	//
	// The jobs table also has columns that are derived from the document. They are not listed here,
	// because jobWriter adds them in its own INSERT statements.
	KeyColumns, valueColumns string
	SinceSchemaVersion       int // schema version that added the table
	// newTable creates the empty in-memory table and stores it in the Set.
	newTable func(*Set, *Spec, *tableEnv) stateTable
}

// Specs lists the tables in the order in which they are written and hashed. Add new tables at the
// end, to preserve that order. The event feed and the request log are not listed, because their
// rows are only inserted and deleted, never updated.
var Specs = [...]Spec{
	{"jobs", "id", "", 1, newJobTable},
	{"log_heads", "job, fence", "", 1, newLogHeadTable},
	{"log_chunks", "id", "", 1, newLogChunkTable},
	{"queues", "name", "", 1, newQueueTableInSet},
	{"agents", "id", "", 1, newAgentTable},
	{"schedules", "name", "", 1, newScheduleTable},
	{"ticks", "schedule, seq", "", 1, newTickTable},
	{"namespaces", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Namespaces, k, m, namespaceSize)
	}},
	{"limits", "key", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Limits, k, m, limitSize)
	}},
	{"rates", "key", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.RateLimitStates, k, m, rateRowSize)
	}},
	{"types", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Types, k, m, jobTypeSize)
	}},
	{"settings", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Settings, k, m, settingsSize)
	}},
	{"batches", "id", "namespace, state, parent, doc", 1, newBatchTable},
	{"operations", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Operations, k, m, OperationSize)
	}},
	{"type_counts", "queue, type", "", 1, newTypeCountTable},
	{"error_groups", "name", "", 1, newErrorGroupTable},
	{"workflows", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Workflows, k, m, WorkflowSize)
	}},
	{"workflow_versions", "name", "", 1, newWorkflowVersionTable},
	{"runs", "id", "namespace, workflow, state, parent, wake, key, acts, doc", 1, newRunTable},
	{"run_items", "run, step, item", "state, doc", 1, newRunItemTable},
	{"twins", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Twins, k, m, twinSize)
	}},
	{"sticky", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.StickyKeys, k, m, stickyRowSize)
	}},
	{"artifacts", "name", "due, doc", 1, newArtifactTable},
	{"artifact_chunks", "upload, seq", "", 1, newArtifactChunkTable},
	{"artifact_usage", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.ArtifactUsage, k, m, func(*model.ArtifactUsage) int { return 200 })
	}},
	{"secrets", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Secrets, k, m, func(x *model.Secret) int { return 200 + x.Msgsize() })
	}},
	{"identities", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Identities, k, m, func(x *model.Identity) int { return 200 + 2*x.Msgsize() })
	}},
	{"quotas", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Quotas, k, m, func(*model.Quota) int { return 200 })
	}},
	{"tokens", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Tokens, k, m, func(x *model.Token) int { return 200 + x.Msgsize() })
	}},
	{"audit", "name", "id, namespace, doc", 1, newAuditTable},
	{"audit_streams", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.AuditStreams, k, m, func(*model.AuditStream) int { return 200 })
	}},
	{"access_state", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.accessState, k, m, func(*model.AccessState) int { return 100 })
	}},
	{"join_tokens", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.JoinTokens, k, m, func(x *model.JoinToken) int { return 300 + x.Msgsize() })
	}},
	{"enrollments", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Enrollments, k, m, func(x *model.Enrollment) int { return 300 + x.Msgsize() })
	}},
	{"stored_bytes", "name", "", 1, newStoredBytesTable},
	{"revoked_keys", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.RevokedKeys, k, m, func(*model.Token) int { return 200 })
	}},
	{"channels", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Channels, k, m, func(x *model.Channel) int { return 400 + x.Msgsize() })
	}},
	{"history", "step, seq, namespace, type, queue, schedule", "activity, doc", 1, newHistoryTable},
	{"history_periods", "step, seq", "", 1, newHistoryPeriodTable},
	{"alerts", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		// No quota may block an alert's state, so an alert is charged for a large state from the start.
		return newResidentTable(&s.Alerts, k, m, func(x *model.Alert) int { return max(64<<10, x.Msgsize()) })
	}},
	{"resource_owners", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.ResourceOwners, k, m, func(x *record.ResourceOwner) int { return 200 + 2*x.Msgsize() })
	}},
	{"rollout_locks", "name", "", 1, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.RolloutLocks, k, m, func(*record.LockRow) int { return 400 })
	}},
}

// tableEnv holds the dependencies of the table constructors.
type tableEnv struct {
	cfg     Config
	db      *database.DB
	hashKey func(model.Key) uint32 // hash function that assigns keys to a table's shards
}

func (s *Spec) spec() *Spec { return s }

// columns returns the comma-separated key and value columns.
func (s *Spec) columns() string {
	if s.valueColumns == "" {
		return s.KeyColumns + ", doc"
	}
	return s.KeyColumns + ", " + s.valueColumns
}

// SelectAllSQL returns a query for all rows in key order.
func (s *Spec) SelectAllSQL() string {
	return "SELECT " + s.columns() + " FROM " + s.Name + " ORDER BY " + s.KeyColumns
}

func (s *Spec) putSQL() string {
	columns := s.columns()
	return "INSERT OR REPLACE INTO " + s.Name + " (" + columns + ") VALUES (?" + strings.Repeat(", ?", strings.Count(columns, ",")) + ")"
}

func (s *Spec) deleteSQL() string {
	return "DELETE FROM " + s.Name + " WHERE " + strings.ReplaceAll(s.KeyColumns, ",", " = ? AND") + " = ?"
}
