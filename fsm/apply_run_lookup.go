package fsm

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// loadedRuns holds the runs that one log entry has read from SQLite. It is emptied when it would
// exceed MaxRelatedBytes.
//
// A full row cache evicts a clean row as soon as the row is loaded. Without loadedRuns, thousands
// of commands that only read the same large run, such as rejected starts, would each load it again.
type loadedRuns struct {
	rows  map[job.ID]*model.Run
	bytes int
}

// findRun returns a run, or nil if it does not exist. Apply must read all runs through findRun.
func (a *entryApplier) findRun(id job.ID) (*model.Run, error) {
	// The row cache comes first. A run that this entry has changed or deleted stays there until the
	// next flush, and its version in loadedRuns is outdated.
	if r, ok := a.tables.Runs.Peek(id); ok {
		return r, nil
	}
	loaded := &a.loadedRuns
	if r := loaded.rows[id]; r != nil {
		return r, nil
	}
	r, err := a.tables.Runs.Get(context.Background(), id)
	if r == nil {
		return nil, err
	}
	size := record.RunSize(r)
	if loaded.rows == nil || loaded.bytes+size > MaxRelatedBytes {
		*loaded = loadedRuns{rows: make(map[job.ID]*model.Run)}
	}
	loaded.rows[id] = r
	loaded.bytes += size
	return r, nil
}
