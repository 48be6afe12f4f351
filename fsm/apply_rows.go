package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/internal/model"
)

// table is a table whose rows have names.
type table[V any] = *rowcache.Table[model.Key, V]

// The following functions scan tables that are entirely in memory. They sort their results by
// namespace and name, because the order of a scan differs between nodes.

// keysWhere returns the keys of the matching rows.
func keysWhere[V any](t table[V], matches func(*V) bool) (keys []model.Key) {
	t.Each(func(key model.Key, row *V) {
		if matches(row) {
			keys = append(keys, key)
		}
	})
	slices.SortFunc(keys, model.Key.Compare)
	return keys
}

// rowsWhere returns the matching rows.
func rowsWhere[V any](t table[V], matches func(*V) bool) (rows []*V) {
	for _, key := range keysWhere(t, matches) {
		if row := t.Row(key); row != nil && matches(row) { // outside apply, the row may have changed since the scan
			rows = append(rows, row)
		}
	}
	return rows
}

func allRows[V any](t table[V]) []*V { return rowsWhere(t, everyRow) }

func everyRow[V any](*V) bool { return true }

func countWhere[V any](t table[V], matches func(*V) bool) (n int64) {
	t.Each(func(_ model.Key, row *V) {
		if matches(row) {
			n++
		}
	})
	return n
}

func countInNamespace[V any](t table[V], namespace string) (n int64) {
	t.Each(func(key model.Key, _ *V) {
		if owner, _ := key.Split(); owner == namespace {
			n++
		}
	})
	return n
}

// copyOrZero returns a copy of a row for editing, or a new row if the argument is nil.
func copyOrZero[V any](row *V) *V {
	if row == nil {
		return new(V)
	}
	return new(*row)
}

// errTooMany rejects a new row in a namespace that has reached its limit for that kind of row.
func errTooMany(noun string, limit int) *job.Error {
	return job.Errorf(job.Conflict, "too_many_"+noun+"s", "the namespace already has %d %ss, which is the limit", limit, noun).
		WithHint("delete a %s that you no longer need", noun)
}

// errClusterLimit rejects a new row of a kind whose number is limited across all namespaces.
func errClusterLimit(noun string, limit int, hint string) *job.Error {
	return job.Errorf(job.Overloaded, "too_many_"+noun+"s", "cannot create another %s: the maximum of %d has been reached", noun, limit).WithHint("%s", hint)
}

// errRevisionConflict rejects a change that expected another revision than rev.
func errRevisionConflict(noun, name string, rev uint64) *job.Error {
	return job.Errorf(job.Conflict, "revision_conflict", "%s %s has been modified and is now at revision %d", noun, name, rev).
		WithHint("fetch the %s again and reapply your change", noun)
}

// withoutID returns a copy of ids with id removed.
func withoutID(ids []job.ID, id job.ID) []job.ID {
	var rest []job.ID
	for _, x := range ids {
		if x != id {
			rest = append(rest, x)
		}
	}
	return rest
}

// appendKeepingLast returns a new slice with the last n elements of list and x.
func appendKeepingLast[T any](list []T, x T, n int) []T {
	kept := list[max(0, len(list)+1-n):]
	return append(append(make([]T, 0, len(kept)+1), kept...), x)
}
