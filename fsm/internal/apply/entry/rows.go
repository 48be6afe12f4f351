package entry

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/internal/model"
)

// Table is a table whose rows have names.
type Table[V any] = *rowcache.Table[model.Key, V]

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

func AllRows[V any](t Table[V]) []*V { return RowsWhere(t, EveryRow) }

func EveryRow[V any](*V) bool { return true }

func CountWhere[V any](t Table[V], matches func(*V) bool) (n int64) {
	t.Each(func(_ model.Key, row *V) {
		if matches(row) {
			n++
		}
	})
	return n
}

func CountInNamespace[V any](t Table[V], namespace string) (n int64) {
	t.Each(func(key model.Key, _ *V) {
		if owner, _ := key.Split(); owner == namespace {
			n++
		}
	})
	return n
}

// CopyOrZero returns a copy of a row for editing, or a new row if the argument is nil.
func CopyOrZero[V any](row *V) *V {
	if row == nil {
		return new(V)
	}
	return new(*row)
}

// ErrTooMany rejects a new row in a namespace that has reached its limit for that kind of row.
func ErrTooMany(noun string, limit int) *job.Error {
	return job.Errorf(job.Conflict, "too_many_"+noun+"s", "the namespace already has %d %ss, which is the limit", limit, noun).
		WithHint("delete a %s that you no longer need", noun)
}

// ErrClusterLimit rejects a new row of a kind whose number is limited across all namespaces.
func ErrClusterLimit(noun string, limit int, hint string) *job.Error {
	return job.Errorf(job.Overloaded, "too_many_"+noun+"s", "cannot create another %s: the maximum of %d has been reached", noun, limit).WithHint("%s", hint)
}

// ErrRevisionConflict rejects a change that expected another revision than rev.
func ErrRevisionConflict(noun, name string, rev uint64) *job.Error {
	return job.Errorf(job.Conflict, "revision_conflict", "%s %s has been modified and is now at revision %d", noun, name, rev).
		WithHint("fetch the %s again and reapply your change", noun)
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

// ErrNoNamespace returns the error for a namespace that does not exist.
func ErrNoNamespace(name string) *job.Error {
	return job.Errorf(job.NotFound, "namespace_not_found", "namespace %q not found", name).
		WithHint("create it with PUT /v1/namespaces/%s, or omit the namespace to use the default", name)
}
