package tables

import (
	"context"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
)

const (
	// MaxHistorySeries limits the series that are active in one period of the coarsest resolution.
	MaxHistorySeries = 2000
	// historyRowSize is the approximate memory used by an unflushed row, in bytes.
	historyRowSize = 600

	sqlOpenHistory = `SELECT namespace, type, queue, schedule, doc FROM history
		WHERE step = ? AND seq = (SELECT max(seq) FROM history_periods WHERE step = ?)`
	sqlAllOpenHistory         = "SELECT doc FROM history WHERE (step, seq) IN (SELECT step, max(seq) FROM history_periods GROUP BY step)"
	sqlDeleteNamespaceHistory = "DELETE FROM history WHERE step = ? AND seq IN (SELECT seq FROM history_periods WHERE step = ?) AND namespace = ?"
)

// HistoryTable holds the statistics of the open periods. Earlier periods exist only in SQLite and
// never change. It may be used only while applying a log entry.
//
// A job changes only the open minute, so a flush writes one row for each changed series. A minute
// is added to the coarser periods when it closes; until then, readers must add it themselves.
type HistoryTable struct {
	Spec
	set         *Set
	byKey       map[record.SeriesKey]*series
	lastUsed    *series   // cached because consecutive commands usually use the same series
	dirtySeries []*series // the series whose open minute has changed since the last flush

	unflushed, flushing historyChanges
}

type series struct {
	key   record.SeriesKey
	stats [len(record.HistoryResolutions)]record.HistoryStats // of the open periods, starting with the minute
	dirty bool
}

// historyChanges holds the writes of one flush. Namespaces are deleted before the rows are stored.
type historyChanges struct {
	deletedNamespaces []string
	rows              []*historyRow
}

type historyRow struct {
	step, seq int64
	key       record.SeriesKey
	stats     record.HistoryStats
}

// addHistoryTable adds the table of statistics. Its series do not count toward the resident bytes, because
// they have their own limit, and users cannot delete them.
func (s *Set) addHistoryTable() {
	t := &HistoryTable{
		Spec: Spec{
			Name:         "history",
			KeyColumns:   "step, seq, namespace, type, queue, schedule",
			indexColumns: "activity",
		},
		set:   s,
		byKey: make(map[record.SeriesKey]*series),
	}
	s.History = t
	s.add(table{
		Spec:          t.Spec,
		load:          t.load,
		write:         t.write,
		checkResident: decodeAll[record.HistoryStats](sqlAllOpenHistory),
		dirtyBytes:    func() int { return historyRowSize * (len(t.dirtySeries) + len(t.unflushed.rows)) },
		takeDirty: func() int {
			t.queueDirtySeries()
			t.flushing = t.unflushed
			t.unflushed = historyChanges{}
			return len(t.flushing.rows)
		},
	})
}

// Advance opens the periods that contain now. If the clock was set back, a new period may have the
// same start as an earlier one. Readers add such periods together.
func (t *HistoryTable) Advance(now job.Time) {
	periods := t.set.HistoryPeriods
	minute := &periods.open[0]
	isInOpenMinute := now < minute.Start.Add(minute.Step) && now >= minute.Start.Add(-record.MaxHistoryClockSkew)
	if minute.seq > 0 && isInOpenMinute {
		return
	}

	t.closeMinute()
	for i := range periods.open {
		open := &periods.open[i]
		start := record.StartOfStep(now, open.Step)
		if open.seq > 0 && open.Start == start {
			return // the coarser periods contain this one, so they stay open too
		}

		periods.openNext(open, record.HistoryPeriod{Start: start})
		for _, s := range t.byKey {
			s.stats[i] = record.HistoryStats{}
		}
	}

	// Even the coarsest period is new, so no series is active.
	clear(t.byKey)
	t.lastUsed = nil
}

// closeMinute adds the open minute to the coarser periods. Map order affects only the order in which
// different rows are written.
func (t *HistoryTable) closeMinute() {
	t.queueDirtySeries()
	for _, s := range t.byKey {
		if s.stats[0].Activity() == 0 {
			continue
		}
		for i := 1; i < len(s.stats); i++ {
			s.stats[i].Merge(&s.stats[0])
			s.stats[i].Compact()
			t.queueRow(s, i)
		}
		if s.stats[0].Compact() {
			t.queueRow(s, 0)
		}
	}
}

func (t *HistoryTable) queueDirtySeries() {
	for _, s := range t.dirtySeries {
		s.dirty = false
		t.queueRow(s, 0)
	}
	clear(t.dirtySeries)
	t.dirtySeries = t.dirtySeries[:0]
}

// queueRow copies a series' statistics at one resolution for the next flush.
func (t *HistoryTable) queueRow(s *series, resolution int) {
	p := &t.set.HistoryPeriods.open[resolution]
	row := &historyRow{step: int64(p.Step), seq: p.seq, key: s.key}
	row.stats.Merge(&s.stats[resolution])
	t.unflushed.rows = append(t.unflushed.rows, row)
}

// Edit returns the statistics of a series for the open minute. The caller must add something to
// them, because an empty series would count toward the limit only until the node restarts.
func (t *HistoryTable) Edit(key record.SeriesKey) *record.HistoryStats {
	s := t.lastUsed
	if s == nil || s.key != key {
		s = t.byKey[key]
		if s == nil {
			s = t.ensureSeries(t.keyWithinLimit(key))
		}
		t.lastUsed = s
	}

	if !s.dirty {
		s.dirty = true
		t.dirtySeries = append(t.dirtySeries, s)
	}
	return &s.stats[0]
}

// keyWithinLimit returns the key under which a new series is recorded. As their number
// approaches MaxHistorySeries, new series lose first their schedule and then their type and queue.
func (t *HistoryTable) keyWithinLimit(key record.SeriesKey) record.SeriesKey {
	if key.Schedule != "" && len(t.byKey) >= MaxHistorySeries*3/4 {
		key.Schedule = record.OverflowName
	}
	if key.Type != "" && len(t.byKey) >= MaxHistorySeries && t.byKey[key] == nil {
		key.Type = record.OverflowName
		key.Queue = record.OverflowName
	}
	return key
}

func (t *HistoryTable) ensureSeries(key record.SeriesKey) *series {
	s := t.byKey[key]
	if s == nil {
		s = &series{key: key}
		t.byKey[key] = s
	}
	return s
}

// RemoveNamespace deletes the history of a namespace.
func (t *HistoryTable) RemoveNamespace(namespace string) {
	maps.DeleteFunc(t.byKey, func(key record.SeriesKey, _ *series) bool { return key.Namespace == namespace })
	t.lastUsed = nil

	t.queueDirtySeries()
	t.unflushed.rows = slices.DeleteFunc(t.unflushed.rows, func(r *historyRow) bool { return r.key.Namespace == namespace })
	t.unflushed.deletedNamespaces = append(t.unflushed.deletedNamespaces, namespace)
}

func (t *HistoryTable) load(ctx context.Context) error {
	for i, resolution := range record.HistoryResolutions {
		step := int64(resolution.Step)
		err := t.set.db.QueryRows(ctx, sqlOpenHistory, []any{step, step}, func(r database.RowScanner) (bool, error) {
			var key record.SeriesKey
			stats, err := database.DecodeRow[record.HistoryStats](r, &key.Namespace, &key.Type, &key.Queue, &key.Schedule)
			if err == nil {
				t.ensureSeries(key).stats[i] = *stats
			}
			return true, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *HistoryTable) write(tx *database.Tx) error {
	for _, namespace := range t.flushing.deletedNamespaces {
		for _, r := range record.HistoryResolutions {
			if err := tx.Exec(sqlDeleteNamespaceHistory, int64(r.Step), int64(r.Step), namespace); err != nil {
				return err
			}
		}
	}

	putSQL := t.putSQL()
	for _, row := range t.flushing.rows {
		doc, err := tx.EncodeWithChecksum(&row.stats)
		if err != nil {
			return err
		}
		err = tx.Exec(putSQL, row.step, row.seq,
			row.key.Namespace, row.key.Type, row.key.Queue, row.key.Schedule, row.stats.Activity(), doc)
		if err != nil {
			return err
		}
	}
	return nil
}
