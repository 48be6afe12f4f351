package query

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// sqlOwedRollbacks relies on the value that record.BindJobColumns gives these jobs.
const sqlOwedRollbacks = `SELECT id, place, error_kind FROM jobs INDEXED BY jobs_held WHERE held_until = -1 LIMIT ?`

// OwedRollbacks counts the dead letters of one queue and type whose rollbacks have stopped with one kind of error.
type OwedRollbacks struct {
	Queue     model.Key
	Type      string
	ErrorKind string
	Count     int64
	Oldest    job.ID
}

// OwedRollbacks returns the jobs that owe a rollback, as of the last flush.
func (rd *Reader) OwedRollbacks(ctx context.Context) (groups []OwedRollbacks, _ error) {
	type groupKey struct{ place, errorKind string }
	type row struct {
		id job.ID
		groupKey
	}
	scan := func(r database.RowScanner, j *row) error { return r.Scan(&j.id, &j.place, &j.errorKind) }
	rows, err := collect(ctx, rd, scan, sqlOwedRollbacks, maxReleasableScan)

	indexByKey := map[groupKey]int{}
	for _, j := range rows { // in the order of their IDs
		if _, ok := indexByKey[j.groupKey]; !ok {
			indexByKey[j.groupKey] = len(groups)
			queue, jobType := record.SplitQueueTypeColumn(j.place)
			groups = append(groups, OwedRollbacks{Queue: queue, Type: jobType, ErrorKind: j.errorKind, Oldest: j.id})
		}
		groups[indexByKey[j.groupKey]].Count++
	}
	return groups, err
}
