package tables

import (
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// StoredBytesTable holds each namespace's usage of the stored_bytes quota. Total and HistoryBytes are safe
// for concurrent use. The other methods may be called only while applying a log entry.
type StoredBytesTable struct {
	rows Named[record.StoredBytesRow]

	// Consecutive changes are usually in the same namespace, so they are added up before they are stored.
	pendingNamespace string
	pending          record.StoredBytesRow
}

// Add records that a namespace's data grew by the given number of bytes, which may be negative. See
// record.StoredBytesRow.LiveBytes for the data that is live.
func (t *StoredBytesTable) Add(namespace string, bytes int64, live bool) {
	if namespace != t.pendingNamespace {
		t.StorePending()
		t.pendingNamespace = namespace
	}
	t.pending.Add(bytes, live)
}

// StorePending makes the changes passed to Add visible to Total and to the next flush. It must be
// called at the end of each log entry.
func (t *StoredBytesTable) StorePending() {
	var zero record.StoredBytesRow
	if t.pending == zero {
		return
	}

	key := model.Key(t.pendingNamespace)
	next := t.pending
	if old := t.rows.Row(key); old != nil {
		next.Bytes += old.Bytes
		next.LiveBytes += old.LiveBytes
	}

	if next == zero {
		t.rows.Remove(key)
	} else {
		t.rows.Put(key, &next)
	}
	t.pending = zero
}

// HistoryBytes returns the usage of all namespaces, without their live data.
func (t *StoredBytesTable) HistoryBytes() (bytes int64) {
	t.rows.Each(func(_ model.Key, row *record.StoredBytesRow) { bytes += row.Bytes - row.LiveBytes })
	return bytes
}

// Total returns the usage of a namespace. "" is the default namespace.
func (t *StoredBytesTable) Total(namespace string) int64 {
	if row := t.rows.Row(model.Key(namespace)); row != nil {
		return row.Bytes
	}
	return 0
}
