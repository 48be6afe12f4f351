package tables

import (
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// StoredBytesTable holds each namespace's usage of the stored_bytes quota. Only Total is safe for
// concurrent use. The other methods may be called only while applying a log entry.
type StoredBytesTable struct {
	stateTable
	rows *rowcache.Table[model.Key, record.StoredBytesRow]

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

// Add records that a namespace's data grew by the given number of bytes, which may be negative.
func (t *StoredBytesTable) Add(namespace string, bytes int64) {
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
