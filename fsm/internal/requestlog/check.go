package requestlog

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
)

// Check validates the stored rows against these rules:
//   - The expiry clock (see requestTime) never decreases from one row to the next.
//   - A row refers only to log indexes and job IDs that have been issued.
func Check(ctx context.Context, db database.Queryer, lastIndex uint64, lastID job.ID) error {
	var previousClock job.Duration
	return database.ForEachRow(ctx, db, sqlAllRequestRows, func(row database.RowScanner) error {
		var index int64
		doc, err := row.ScanDoc(&index)
		if err != nil {
			return err
		}

		isValid := index > 0 && uint64(index) <= lastIndex
		recordedAt, err := decodeResults(index, doc, func(recordedAt requestTime, result *storedResult) {
			validTTL := result.expiresAt >= recordedAt.expiryClock && result.expiresAt-recordedAt.expiryClock <= command.RequestTTL
			isValid = isValid && validTTL && idsWereIssued(lastID, &result.firstPartResult, result.partCount)
		})
		if err != nil {
			return err
		}

		inRange := recordedAt.entryTime >= 0 && max(recordedAt.entryTime, job.Time(recordedAt.expiryClock)) <= record.MaxTimestamp
		if !isValid || !inRange || recordedAt.expiryClock < previousClock {
			return fmt.Errorf("the stored request results for log entry %d have an invalid index, time or job ID", index)
		}
		previousClock = recordedAt.expiryClock
		return nil
	})
}

// idsWereIssued reports whether the cluster has issued the count consecutive job IDs that start at
// r.Job. It ignores the separate list r.Jobs, which may contain IDs that a client supplied.
func idsWereIssued(lastID job.ID, r *command.Result, count uint32) bool {
	return r.Job >= 0 && r.Job <= lastID && r.Job+job.ID(count)-1 <= lastID
}
