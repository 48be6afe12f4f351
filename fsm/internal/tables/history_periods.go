package tables

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
)

const (
	uptimePeriodsKept = 1000
	// uptimePrecision limits how often the current period of uptime is rewritten.
	uptimePrecision = 10 * job.Second
	// periodRowBytes is the approximate memory used by an unflushed period.
	periodRowBytes = 64

	sqlExpirePeriods = "DELETE FROM history_periods WHERE step = ? AND seq <= ?"
	sqlExpireHistory = "DELETE FROM history WHERE step = ? AND seq <= ?"
)

// period is a row of history_periods. Its seq is 0 until the first period is opened.
type period struct {
	record.HistoryResolution
	record.HistoryPeriod
	seq int64
}

// HistoryPeriodTable holds the open period of each resolution, and the current period of uptime.
// Its users must hold LiveState.ApplyMu.
type HistoryPeriodTable struct {
	Spec
	db              *database.DB
	open            [len(record.HistoryResolutions)]period
	uptime          period
	dirty, flushing []period
}

func (s *Set) addHistoryPeriodTable() {
	t := &HistoryPeriodTable{Spec: Spec{Name: "history_periods", KeyColumns: "step, seq"}, db: s.db}
	t.uptime.HistoryResolution = record.HistoryResolution{Step: record.UptimeStep, Kept: uptimePeriodsKept}
	for i, r := range record.HistoryResolutions {
		t.open[i].HistoryResolution = r
	}

	s.HistoryPeriods = t
	s.add(table{
		Spec:          t.Spec,
		load:          t.load,
		write:         t.write,
		checkResident: decodeAll[record.HistoryPeriod]("SELECT doc FROM history_periods"),
		dirtyBytes:    func() int { return periodRowBytes * len(t.dirty) },
		takeDirty: func() int {
			t.flushing = t.dirty
			t.dirty = nil
			return len(t.flushing)
		},
	})
}

// Uptime returns the latest period in which the cluster was up.
func (t *HistoryPeriodTable) Uptime() record.HistoryPeriod { return t.uptime.HistoryPeriod }

// RecordUptime records that a leader committed an entry at the given time on its clock. It opens a new
// period after an outage or a restore from a backup. Otherwise it extends the current period, but only
// once per uptimePrecision unless the term has changed.
func (t *HistoryPeriodTable) RecordUptime(now job.Time, term, restoreIndex uint64) {
	uptime := &t.uptime
	switch {
	case uptime.seq == 0 || restoreIndex != uptime.RestoreIndex || !uptime.Continues(now, term):
		t.openNext(uptime, record.HistoryPeriod{Start: now, End: now, Term: term, RestoreIndex: restoreIndex})
	case term != uptime.Term || now >= uptime.End.Add(uptimePrecision):
		uptime.End = max(uptime.End, now)
		uptime.Term = term
		t.dirty = append(t.dirty, *uptime)
	}
}

func (t *HistoryPeriodTable) openNext(p *period, next record.HistoryPeriod) {
	p.seq++
	p.HistoryPeriod = next
	t.dirty = append(t.dirty, *p)
}

func (t *HistoryPeriodTable) load(ctx context.Context) error {
	byStep := map[job.Duration]*period{record.UptimeStep: &t.uptime}
	for i := range t.open {
		byStep[t.open[i].Step] = &t.open[i]
	}

	return t.db.ForEachRow(ctx, t.SelectAllSQL(), func(r database.RowScanner) error {
		var step, seq int64
		row, err := database.DecodeRow[record.HistoryPeriod](r, &step, &seq)
		if err != nil {
			return err
		}
		if p := byStep[job.Duration(step)]; p != nil {
			p.seq = seq
			p.HistoryPeriod = *row
		}
		return nil
	})
}

// write stores the changed periods, and deletes the periods that they displace along with their
// statistics. It must run after HistoryTable.write, which may store rows that have already expired.
func (t *HistoryPeriodTable) write(tx *database.Tx) error {
	for i := range t.flushing {
		p := &t.flushing[i]
		doc, err := tx.EncodeWithChecksum(&p.HistoryPeriod)
		if err != nil {
			return err
		}
		if err := tx.Exec(t.putSQL(), int64(p.Step), p.seq, doc); err != nil {
			return err
		}

		if p.seq <= p.Kept {
			continue
		}
		for _, query := range []string{sqlExpirePeriods, sqlExpireHistory} {
			if err := tx.Exec(query, int64(p.Step), p.seq-p.Kept); err != nil {
				return err
			}
		}
	}
	return nil
}
