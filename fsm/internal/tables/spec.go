package tables

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/schema"
)

// Spec describes a SQLite table and creates its counterpart in memory.
type Spec struct {
	Name string // of the table
	// KeyColumns and value are its columns; those that are projected from a document are in
	// neither. No value means one column, doc.
	KeyColumns, valueColumns string
	SinceVersion             int // the version of the schema that brought the table
	// newTable makes the part of an empty state that has the rows in memory.
	newTable func(*Set, *Spec, *tableEnv) stateTable
}

// Specs lists the tables in the order in which they are written and hashed, so new ones go at the
// end. The feed and the request log are not listed, because their rows never change.
var Specs = [...]Spec{
	{"jobs", "id", "", 1, newJobTable},
	{"keys", "key", "job, hash", 1, newKeyTable},
	{"log_heads", "job, fence", "", 1, newLogHeadTable},
	{"log_chunks", "id", "", 1, newLogChunkTable},
	{"queues", "name", "", 1, attachQueueTable},
	{"agents", "id", "", 1, newAgentTable},
	{"schedules", "name", "", schema.VersionSchedules, newScheduleTable},
	{"ticks", "schedule, seq", "", schema.VersionSchedules, newTickTable},
	{"namespaces", "name", "", schema.VersionNamespaces, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Namespaces, k, m, namespaceSize)
	}},
	{"limits", "key", "", schema.VersionPolicies, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Limits, k, m, limitSize)
	}},
	{"rates", "key", "", schema.VersionPolicies, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Rates, k, m, rateSize)
	}},
	{"types", "name", "", schema.VersionPolicies, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Types, k, m, jobTypeSize)
	}},
	{"settings", "name", "", schema.VersionSettings, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Settings, k, m, settingsSize)
	}},
	{"batches", "id", "namespace, state, parent, doc", schema.VersionPolicies, newBatchTable},
	{"operations", "name", "", schema.VersionPolicies, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Operations, k, m, operationSize)
	}},
	{"type_counts", "queue, type", "", schema.VersionPolicies, newTypeCountTable},
	{"error_groups", "name", "", schema.VersionPolicies, newErrorGroupTable},
	{"workflows", "name", "", schema.VersionRuns, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Workflows, k, m, WorkflowSize)
	}},
	{"workflow_versions", "name", "", schema.VersionRuns, newWorkflowVersionTable},
	{"runs", "id", "namespace, workflow, state, parent, wake, key, acts, doc", schema.VersionRuns, newRunTable},
	{"run_items", "run, step, item", "state, doc", schema.VersionRuns, newRunItemTable},
	{"twins", "name", "", schema.VersionTwins, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.Twins, k, m, twinSize)
	}},
	{"sticky", "name", "", schema.VersionPlacement, func(s *Set, k *Spec, m *tableEnv) stateTable {
		return newResidentTable(&s.StickyKeys, k, m, stickySize)
	}},
}

// tableEnv holds what the constructors of tables need.
type tableEnv struct {
	cfg     Config
	db      *database.DB
	hashKey func(job.Key) uint32 // over the shards of a table
}

func (k *Spec) spec() *Spec { return k }

// columns are those that make a row.
func (k *Spec) columns() string {
	if k.valueColumns == "" {
		return k.KeyColumns + ", doc"
	}
	return k.KeyColumns + ", " + k.valueColumns
}

// SelectAllSQL returns a query for all rows in key order.
func (k *Spec) SelectAllSQL() string {
	return "SELECT " + k.columns() + " FROM " + k.Name + " ORDER BY " + k.KeyColumns
}

func (k *Spec) putSQL() string {
	columns := k.columns()
	return "INSERT OR REPLACE INTO " + k.Name + " (" + columns + ") VALUES (?" + strings.Repeat(", ?", strings.Count(columns, ",")) + ")"
}

func (k *Spec) deleteSQL() string {
	return "DELETE FROM " + k.Name + " WHERE " + strings.ReplaceAll(k.KeyColumns, ",", " = ? AND") + " = ?"
}
