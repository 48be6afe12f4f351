package tables

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// maxResultLogs is the number of rows at which the least recently updated ones are deleted.
const maxResultLogs = 5000

type resultLogKey struct {
	namespace string
	model.ResultSubject
}

// ResultLogTable holds the recent results of each subject. It may be changed only while
// applying a log entry. Reads are safe for concurrent use.
type ResultLogTable struct {
	*counters[resultLogKey, record.ResultLog]
}

func (s *Set) addResultLogTable() {
	t := new(ResultLogTable)
	load := func(ctx context.Context) error {
		return s.db.ForEachRow(ctx, "SELECT name, doc FROM result_logs", func(r database.RowScanner) error {
			stored, err := database.DecodeRow[record.ResultLog](r, new(string))
			if err == nil {
				t.Update(stored.Namespace, stored.Subject, func(row *record.ResultLog) { *row = *stored })
			}
			return err
		})
	}

	t.counters = addCounters(s, storage[resultLogKey, record.ResultLog]{
		Spec: Spec{Name: "result_logs", KeyColumns: "name"},
		load: load,
		key: func(k resultLogKey) []any {
			return []any{string(model.KeyOf(k.namespace, k.Queue+" "+k.Type+" "+k.Schedule+" "+k.Workflow+" "+k.Step))}
		},
	}, func(resultLogKey, int) {})
	s.ResultLogs = t
}

// HasVersion reports whether a subject has a row with the given version.
func (t *ResultLogTable) HasVersion(namespace string, subject model.ResultSubject, version uint64) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	row := t.rows[resultLogKey{namespace, subject}]
	return row != nil && row.Version == version
}

// Update passes a subject's row to change, and creates the row if necessary.
func (t *ResultLogTable) Update(namespace string, subject model.ResultSubject, change func(*record.ResultLog)) {
	key := resultLogKey{namespace, subject}
	if len(t.rows) >= maxResultLogs && t.rows[key] == nil {
		t.evict()
	}
	updateRow(t.counters, key, func(row *record.ResultLog) bool {
		row.Namespace = namespace
		row.Subject = subject
		change(row)
		return true
	})
}

// evict deletes the older half of either the schedules' rows or the others, whichever are more. Many
// schedules thus cannot displace the usual failure rates of job types.
func (t *ResultLogTable) evict() {
	isScheduled := func(row *record.ResultLog) bool { return row.Subject.Schedule != "" }
	var scheduledTimes, times []job.Time
	for _, row := range t.rows {
		if isScheduled(row) {
			scheduledTimes = append(scheduledTimes, row.UpdatedAt)
		} else {
			times = append(times, row.UpdatedAt)
		}
	}

	evictsScheduled := len(scheduledTimes) > len(times)
	if evictsScheduled {
		times = scheduledTimes
	}
	slices.Sort(times)
	median := times[len(times)/2]
	t.remove(func(row *record.ResultLog) bool {
		return isScheduled(row) == evictsScheduled && row.UpdatedAt <= median
	})
}

func (t *ResultLogTable) remove(match func(*record.ResultLog) bool) {
	for key, row := range t.rows {
		if match(row) {
			updateRow(t.counters, key, func(*record.ResultLog) (keep bool) { return false })
		}
	}
}

// RemoveNamespace removes the rows of a namespace.
func (t *ResultLogTable) RemoveNamespace(namespace string) {
	t.remove(func(row *record.ResultLog) bool { return row.Namespace == namespace })
}

// Matching returns copies of the matching rows, in no particular order.
func (t *ResultLogTable) Matching(match func(*record.ResultLog) bool) []record.ResultLog {
	return copyCounters(t.counters, match)
}
