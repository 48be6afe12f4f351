package segment

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

// EachJob calls f for each job of one segment. It does nothing if the segment does not exist.
func EachJob(ctx context.Context, q database.Queryer, id job.ID, f func(*model.Job) error) error {
	return database.QueryRows(ctx, q, sqlSegmentsInRange, []any{int64(id), int64(id + 1)}, func(r database.RowScanner) (bool, error) {
		var doc []byte
		if err := r.Scan(&id, &doc); err != nil {
			return false, err
		}
		return false, decodeEachJob(id, doc, f)
	})
}

func decodeEachJob(id job.ID, doc []byte, f func(*model.Job) error) error {
	jobs, err := decodeSegment(id, doc)
	for i := 0; i < len(jobs) && err == nil; i++ {
		var j *model.Job
		if j, err = jobs[i].Decode(); err == nil {
			err = f(j)
		}
	}
	return err
}
