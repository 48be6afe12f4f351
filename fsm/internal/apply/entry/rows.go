package entry

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/model"
)

// Table is a table whose rows have names.
type Table[V any] = tables.Named[V]

// The following functions scan tables that are entirely in memory. They sort their results by
// namespace and name, because the order of a scan differs between nodes.

// KeysWhere returns the keys of the matching rows.
func KeysWhere[V any](t Table[V], matches func(*V) bool) (keys []model.Key) {
	t.Each(func(key model.Key, row *V) {
		if matches(row) {
			keys = append(keys, key)
		}
	})
	slices.SortFunc(keys, model.Key.Compare)
	return keys
}

// RowsWhere returns the matching rows.
func RowsWhere[V any](t Table[V], matches func(*V) bool) (rows []*V) {
	for _, key := range KeysWhere(t, matches) {
		if row := t.Row(key); row != nil && matches(row) { // outside apply, the row may have changed since the scan
			rows = append(rows, row)
		}
	}
	return rows
}

// AllRows returns all rows.
func AllRows[V any](t Table[V]) []*V { return RowsWhere(t, EveryRow) }

// EveryRow matches any row.
func EveryRow[V any](*V) bool { return true }

// CountWhere counts the matching rows.
func CountWhere[V any](t Table[V], matches func(*V) bool) (n int64) {
	t.Each(func(_ model.Key, row *V) {
		if matches(row) {
			n++
		}
	})
	return n
}

// CountInNamespace counts the rows of a namespace.
func CountInNamespace[V any](t Table[V], namespace string) int64 {
	return int64(t.LenInNamespace(namespace))
}

// CopyOrZero returns a copy of a row for editing, or a new row if the argument is nil.
func CopyOrZero[V any](row *V) *V {
	if row == nil {
		return new(V)
	}
	return new(*row)
}

// WithoutID returns a copy of ids with id removed.
func WithoutID(ids []job.ID, id job.ID) []job.ID {
	var rest []job.ID
	for _, x := range ids {
		if x != id {
			rest = append(rest, x)
		}
	}
	return rest
}

// AppendKeepingLast returns a new slice with the last n elements of list and x.
func AppendKeepingLast[T any](list []T, x T, n int) []T {
	kept := list[max(0, len(list)+1-n):]
	return append(append(make([]T, 0, len(kept)+1), kept...), x)
}
