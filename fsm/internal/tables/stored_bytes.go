package tables

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// StoredBytesTable holds each namespace's usage of the stored_bytes quota. Only Total is safe for
// concurrent use. The other methods may be called only while applying a log entry.
type StoredBytesTable struct {
	stateTable
	rows           *rowcache.Table[model.Key, record.StoredBytesRow]
	enabled        bool
	countedAfterID job.ID

	// Consecutive changes are usually in the same namespace, so they are added up before they are stored.
	pendingNamespace string
	pendingBytes     int64
}

func newStoredBytesTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	t := new(StoredBytesTable)
	t.stateTable = newResidentTable(&t.rows, spec, e, func(*record.StoredBytesRow) int { return 100 })
	s.StoredBytes = t
	return t
}

func (t *StoredBytesTable) load(ctx context.Context, db *database.DB) error {
	t.enabled = true
	err := t.stateTable.load(ctx, db)
	if row, _ := t.rows.Peek(record.StoredBytesStartKey); row != nil {
		t.countedAfterID = row.CountedAfterID
	}
	return err
}

// StartCounting enables counting for the jobs, batches and runs whose IDs are greater than the given ID.
func (t *StoredBytesTable) StartCounting(after job.ID) {
	t.enabled, t.countedAfterID = true, after
	if after > 0 {
		t.rows.Put(record.StoredBytesStartKey, &record.StoredBytesRow{CountedAfterID: after})
	}
}

// Counts reports whether the totals include the job, batch or run with the given ID.
func (t *StoredBytesTable) Counts(id job.ID) bool { return t.enabled && id > t.countedAfterID }

// Add records that a job, batch or run grew by the given number of bytes, which may be negative.
func (t *StoredBytesTable) Add(namespace string, id job.ID, bytes int64) {
	if t.Counts(id) {
		t.AddToTotal(namespace, bytes)
	}
}

// AddToTotal is like Add, for a resource that has no ID.
func (t *StoredBytesTable) AddToTotal(namespace string, bytes int64) {
	if namespace != t.pendingNamespace {
		t.StorePending()
		t.pendingNamespace = namespace
	}
	t.pendingBytes += bytes
}

// StorePending makes the changes passed to Add visible to Total and to the next flush. It must be
// called at the end of each log entry.
func (t *StoredBytesTable) StorePending() {
	if t.pendingBytes == 0 {
		return
	}
	if n := t.Total(t.pendingNamespace) + t.pendingBytes; n == 0 {
		t.rows.Remove(model.Key(t.pendingNamespace))
	} else {
		t.rows.Put(model.Key(t.pendingNamespace), &record.StoredBytesRow{Bytes: n})
	}
	t.pendingBytes = 0
}

// Total returns the usage of a namespace. "" is the default namespace.
func (t *StoredBytesTable) Total(namespace string) int64 {
	if row, _ := t.rows.Peek(model.Key(namespace)); row != nil {
		return row.Bytes
	}
	return 0
}
