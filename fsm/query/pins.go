package query

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	sqlNextPin = `SELECT place, pinned_version FROM jobs INDEXED BY jobs_pinned
		WHERE pinned_version IS NOT NULL AND (place, pinned_version) >= (?, ?) AND place < ? ORDER BY place, pinned_version LIMIT 1`
	sqlWaitingPinnedJobs = `SELECT id FROM jobs INDEXED BY jobs_pinned WHERE place = ? AND pinned_version = ? AND state <= 2 LIMIT ?`
)

// Pin is a handler version that jobs are pinned to.
type Pin struct{ Type, Version string }

// Pins returns the distinct pins of a queue's jobs as of the last flush. Each costs one index seek.
func (rd *Reader) Pins(ctx context.Context, queue model.Key) (pins []Pin, err error) {
	scan := func(r database.RowScanner, p *Pin) error {
		var place string
		err := r.Scan(&place, &p.Version)
		_, p.Type = record.SplitQueueTypeColumn(place)
		return err
	}

	var last Pin
	for {
		// SQLite would implement ">" by scanning the equal rows, so seek to the next possible version.
		place, version := record.QueueTypeColumn(queue, last.Type), last.Version+"\x01"
		next, err := collect(ctx, rd, scan, sqlNextPin, place, version, record.QueueUpperBound(queue))
		err = cmp.Or(err, ctx.Err())
		if err != nil || len(next) == 0 {
			return pins, err
		}
		last = next[0]
		pins = append(pins, last)
	}
}

// WaitingPinnedJobs returns up to 100 scheduled or pending jobs that have a pin, and reports whether there
// may be more.
func (rd *Reader) WaitingPinnedJobs(ctx context.Context, queue model.Key, p Pin) (ids []job.ID, more bool, err error) {
	ids, err = rd.ids(ctx, sqlWaitingPinnedJobs, record.QueueTypeColumn(queue, p.Type), p.Version, healthSampleSize)
	return ids, len(ids) == healthSampleSize, err
}
