package requestlog

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
)

// Check checks the stored rows: their clock never decreases or exceeds their time, and they refer
// only to log indexes and IDs that were issued.
func Check(ctx context.Context, q database.Queryer, lastIndex uint64, lastID job.ID) error {
	var before job.Duration
	return database.ForEachRow(ctx, q, sqlAllRequestRows, func(r database.Row) error {
		var index int64
		doc, err := r.ScanDoc(&index)
		if err != nil {
			return err
		}
		good := index > 0 && uint64(index) <= lastIndex //nolint:gosec // positive
		at, err := decodeResults(index, doc, func(at requestTime, result *storedResult) {
			good = good && result.expiresAt >= at.expiryClock && result.expiresAt-at.expiryClock <= maxRequestTTL && idsWereIssued(lastID, &result.firstPartResult, result.partCount)
		})
		if err != nil {
			return err
		}
		if !good || at.expiryClock < before || at.expiryClock > job.Duration(at.entryTime) || at.entryTime < 0 || at.entryTime > record.MaxTimestamp {
			return fmt.Errorf("the request ids of log entry %d are none that were recorded", index)
		}
		before = at.expiryClock
		return nil
	})
}

// maxRequestTTL is how long a request may be remembered. No version kept it for so long.
const maxRequestTTL = max(job.Day, command.RequestTTL)

// idsWereIssued reports whether the job that the result of count parts begins with was given, and
// those that follow it. Jobs of a result may be such as were only asked for.
func idsWereIssued(lastID job.ID, r *command.Result, count uint32) bool {
	return r.Job >= 0 && r.Job <= lastID && (count == 1 || r.Job+job.ID(count)-1 <= lastID)
}
