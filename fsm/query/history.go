package query

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

const (
	// maxHistoryPoints limits the points in all named series of a result together.
	maxHistoryPoints = 20_000
	// maxRankedNames limits the names that a query ranks. The most recently used names are ranked.
	maxRankedNames = 20_000
	// historyTimeout limits a query, including its wait for other queries.
	historyTimeout = 20 * time.Second

	sqlHistoryPeriods = "SELECT seq, doc FROM history_periods WHERE step = ? ORDER BY seq"
	sqlFromHistory    = " FROM history WHERE step = ? AND seq = ? AND namespace = ?"
)

var errHistoryTimeout = job.Errorf(job.Unavailable, "timeout", "the history query did not finish within %s", historyTimeout).
	WithHint("filter by type, choose a shorter range, or try again later")

// HistoryGroups returns the values of HistoryQuery.GroupBy, which are also column names.
func HistoryGroups() []string { return []string{"type", "queue", "schedule"} }

// HistoryQuery selects a part of a namespace's history. The caller must limit the range's length.
type HistoryQuery struct {
	Namespace string
	TimeRange
	// Step is the minimum width of a point. If it is zero, it is chosen to suit the range.
	Step                     job.Duration
	Types, Queues, Schedules []string
	// GroupBy is empty or one of HistoryGroups. Limit is the maximum number of named series.
	GroupBy string
	Limit   int
	// Compare and Points request HistorySeries.Previous and HistorySeries.Points.
	Compare, Points bool
	// Now and LeaderTerm determine whether the time since the last log entry is a gap. LeaderTerm is
	// zero if there is no leader.
	Now        job.Time
	LeaderTerm uint64
}

// History is the result of a HistoryQuery.
type History struct {
	TimeRange
	Step job.Duration
	// Series lists the named series, busiest first. A final series without a name holds the remaining
	// jobs, if there are any. Without GroupBy, it is the only series and always present.
	Series []*HistorySeries
	Gaps   []TimeRange
	// HasData reports for each point whether any of its time lies outside the gaps. HasPrevious
	// reports the same for the previous range.
	HasData     []bool
	HasPrevious bool
	// Incomplete is set if jobs that may match were recorded without a name that the query needs.
	Incomplete bool
}

// HistorySeries holds the statistics of one group.
type HistorySeries struct {
	Name            string
	Total, Previous record.HistoryStats
	Points          []record.HistoryStats
}

// History returns the history that q selects, as of the last flush.
func (rd *Reader) History(ctx context.Context, q *HistoryQuery) (*History, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, historyTimeout, errHistoryTimeout)
	defer cancel()

	if !chanutil.Acquire(ctx, rd.historySlots) {
		return nil, context.Cause(ctx)
	}
	defer func() { <-rd.historySlots }()

	scan := &historyScan{query: q}
	scan.TimeRange, scan.Step, scan.source = q.chooseStep()
	scan.HasData = make([]bool, job.Duration(scan.Until-scan.Since)/scan.Step)
	scan.remainder = scan.newSeries("")
	scan.buildSQL()

	if err := rd.inReadTx(ctx, func(tx database.Queryer) error { return scan.read(ctx, tx) }); err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	scan.finish()
	return &scan.History, nil
}

// finish adds the series of the remaining jobs, and works out which times the history covers.
func (s *historyScan) finish() {
	q := s.query
	if q.GroupBy == "" || s.remainder.Total.Activity()+s.remainder.Previous.Activity() > 0 {
		s.Series = append(s.Series, s.remainder)
	}

	// A time without rows still has data, namely zero, if the cluster was up.
	s.Gaps = s.covered.gaps(TimeRange{s.Since, min(s.Until, q.Now)})
	if q.Compare && s.covered.overlaps(s.previous()) {
		s.HasPrevious = true
	}
	for i := range s.HasData {
		start := s.Since.Add(job.Duration(i) * s.Step)
		s.HasData[i] = s.HasData[i] || s.covered.overlaps(TimeRange{start, start.Add(s.Step)})
	}
}

// historyScan holds the state of one call to History.
type historyScan struct {
	History
	query   *HistoryQuery
	source  record.HistoryResolution
	periods []storedPeriod // the periods to read, newest first
	covered coverage

	selectSQL, whereSQL string
	filterArgs          []any

	byName    map[string]*HistorySeries
	remainder *HistorySeries
}

type storedPeriod struct {
	record.HistoryPeriod
	step, seq int64
}

// buildSQL prepares a query whose first column is the name of a row's group.
//
// Once there are too many series, jobs are recorded under record.OverflowName instead of their names.
// Such a row may or may not match a filter, so the query selects it with a NULL name, and addRow marks
// the result as incomplete.
func (s *historyScan) buildSQL() {
	q := s.query
	groupSQL, overflowSQL := "''", "0"
	s.whereSQL = sqlFromHistory

	for i, names := range [][]string{q.Types, q.Queues, q.Schedules} {
		column := HistoryGroups()[i]
		if column == q.GroupBy {
			groupSQL = column
			s.whereSQL += " AND " + column + " <> ''"
		}
		if len(names) == 0 {
			continue
		}

		overflowSQL += " OR " + column + " = '" + record.OverflowName + "'"
		if i > 0 {
			column = "+" + column // keeps SQLite from seeking to every combination of the names
		}
		s.whereSQL += " AND " + column + " IN (?" + strings.Repeat(", ?", len(names)) + ")"
		s.filterArgs = append(s.filterArgs, record.OverflowName)
		for _, name := range names {
			s.filterArgs = append(s.filterArgs, name)
		}
	}

	if q.GroupBy == "" && len(q.Schedules) == 0 {
		s.whereSQL += " AND type <> ''" // runs are counted only by schedule
	}
	s.selectSQL = "SELECT iif(" + overflowSQL + ", NULL, " + groupSQL + "), "
}

func (s *historyScan) newSeries(name string) *HistorySeries {
	series := &HistorySeries{Name: name}
	if s.query.Points {
		series.Points = make([]record.HistoryStats, len(s.HasData))
	}
	return series
}

func (s *historyScan) read(ctx context.Context, tx database.Queryer) error {
	if err := s.findPeriods(ctx, tx); err != nil {
		return err
	}
	if s.query.GroupBy != "" {
		if err := s.chooseSeries(ctx, tx); err != nil {
			return err
		}
	}
	return s.forEachRow(ctx, tx, "doc", s.addRow)
}

func readPeriods(ctx context.Context, tx database.Queryer, step job.Duration) (periods []storedPeriod, err error) {
	err = database.QueryRows(ctx, tx, sqlHistoryPeriods, []any{int64(step)}, func(r database.RowScanner) (bool, error) {
		var seq int64
		period, err := database.DecodeRow[record.HistoryPeriod](r, &seq)
		if err == nil {
			periods = append(periods, storedPeriod{*period, int64(step), seq})
		}
		return true, err
	})
	return periods, err
}

// findPeriods sets s.periods and s.covered.
func (s *historyScan) findPeriods(ctx context.Context, tx database.Queryer) error {
	periods, err := readPeriods(ctx, tx, s.source.Step)
	if err != nil || len(periods) == 0 {
		return err
	}
	uptime, err := readPeriods(ctx, tx, record.UptimeStep)
	if err != nil {
		return err
	}

	oldest := slices.MinFunc(periods, func(a, b storedPeriod) int { return cmp.Compare(a.Start, b.Start) })
	s.covered = newCoverage(uptime, oldest.Start, s.query.Now, s.query.LeaderTerm)

	if finest := record.HistoryResolutions[0]; s.source != finest {
		minutes, err := readPeriods(ctx, tx, finest.Step)
		if err != nil {
			return err
		}
		// The open minute is not yet part of the coarser periods.
		periods = append(periods, sliceutil.Last(minutes, 1)...)
	}

	since := s.Since
	if s.query.Compare {
		since = s.previous().Since
	}
	s.periods = slices.DeleteFunc(periods, func(p storedPeriod) bool { return p.Start < since || p.Start >= s.Until })
	slices.Reverse(s.periods)
	return nil
}

// forEachRow calls f for every matching row, which consists of its group's name and the given column.
func (s *historyScan) forEachRow(
	ctx context.Context, tx database.Queryer, column string, f func(start job.Time, r database.RowScanner) error,
) error {
	query := s.selectSQL + column + s.whereSQL
	for _, period := range s.periods {
		args := append([]any{period.step, period.seq, s.query.Namespace}, s.filterArgs...)
		visit := func(r database.RowScanner) (bool, error) { return true, f(period.Start, r) }
		if err := database.QueryRows(ctx, tx, query, args, visit); err != nil {
			return err
		}
	}
	return nil
}

// chooseSeries creates a series for each of the busiest groups. Choosing them in a separate pass
// limits memory use to the size of the result.
func (s *historyScan) chooseSeries(ctx context.Context, tx database.Queryer) error {
	activity := map[string]int64{}
	err := s.forEachRow(ctx, tx, "activity", func(start job.Time, r database.RowScanner) error {
		var name *string
		var count int64
		if err := r.Scan(&name, &count); err != nil {
			return err
		}
		if name == nil || *name == record.OverflowName {
			return nil
		}

		if start < s.Since {
			count = 0 // a group that was active only in the previous range is listed last
		}
		if _, known := activity[*name]; known || len(activity) < maxRankedNames {
			activity[*name] += count
		}
		return nil
	})

	names := slices.SortedFunc(maps.Keys(activity), func(a, b string) int {
		return cmp.Or(cmp.Compare(activity[b], activity[a]), cmp.Compare(a, b))
	})
	maxSeries := min(s.query.Limit, maxHistoryPoints/max(len(s.remainder.Points), 1))
	s.byName = map[string]*HistorySeries{}
	for _, name := range sliceutil.First(names, maxSeries) {
		s.byName[name] = s.newSeries(name)
		s.Series = append(s.Series, s.byName[name])
	}
	return err
}

func (s *historyScan) addRow(start job.Time, r database.RowScanner) error {
	var name *string
	stats, err := database.DecodeRow[record.HistoryStats](r, &name)
	if err != nil {
		return err
	}

	s.Incomplete = s.Incomplete || name == nil || *name == record.OverflowName
	if name == nil {
		return nil
	}

	series := cmp.Or(s.byName[*name], s.remainder)
	if start < s.Since {
		s.HasPrevious = true
		series.Previous.Merge(stats)
		return nil
	}

	point := job.Duration(start-s.Since) / s.Step
	s.HasData[point] = true
	series.Total.Merge(stats)
	if s.query.Points {
		series.Points[point].Merge(stats)
	}
	return nil
}
