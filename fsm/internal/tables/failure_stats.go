package tables

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// maxFailureStats is the number of rows at which the least recently updated half is deleted.
const maxFailureStats = 5000

// FailureStatsTable holds the failure statistics of job types and workflows. It may be changed only while
// applying a log entry. Reads are safe for concurrent use.
type FailureStatsTable struct {
	*counters[record.FailureSubject, record.FailureStats]
}

func (s *Set) addFailureStatsTable() {
	t := new(FailureStatsTable)
	load := func(ctx context.Context) error {
		return s.db.ForEachRow(ctx, "SELECT name, doc FROM failure_stats", func(r database.RowScanner) error {
			stored, err := database.DecodeRow[record.FailureStats](r, new(string))
			if err == nil {
				t.Update(stored.FailureSubject, stored.UpdatedAt, func(row *record.FailureStats) { *row = *stored })
			}
			return err
		})
	}
	t.counters = addCounters(s, storage[record.FailureSubject, record.FailureStats]{
		Spec: Spec{"failure_stats", "name", ""}, load: load,
		key: func(k record.FailureSubject) []any {
			return []any{string(model.KeyOf(k.Namespace, k.Queue+" "+k.Type+" "+k.Workflow))}
		},
	}, func(record.FailureSubject, int) {})
	s.FailureStats = t
}

// Update passes a subject's row to change, and creates the row if necessary.
func (t *FailureStatsTable) Update(subject record.FailureSubject, now job.Time, change func(*record.FailureStats)) {
	if len(t.rows) >= maxFailureStats && t.rows[subject] == nil {
		times := make([]job.Time, 0, len(t.rows))
		for _, row := range t.rows {
			times = append(times, row.UpdatedAt)
		}
		slices.Sort(times)
		t.remove(func(row *record.FailureStats) bool { return row.UpdatedAt <= times[len(times)/2] })
	}
	updateRow(t.counters, subject, func(row *record.FailureStats) bool {
		row.FailureSubject, row.UpdatedAt = subject, now
		change(row)
		return true
	})
}

func (t *FailureStatsTable) remove(match func(*record.FailureStats) bool) {
	for subject, row := range t.rows {
		if match(row) {
			updateRow(t.counters, subject, func(*record.FailureStats) bool { return false })
		}
	}
}

// RemoveNamespace removes the rows of a namespace.
func (t *FailureStatsTable) RemoveNamespace(namespace string) {
	t.remove(func(row *record.FailureStats) bool { return row.Namespace == namespace })
}

// InNamespace returns the rows of a namespace, in no particular order.
func (t *FailureStatsTable) InNamespace(namespace string) []record.FailureStats {
	return copyCounters(t.counters, func(row *record.FailureStats) bool { return row.Namespace == namespace })
}
