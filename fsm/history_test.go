package fsm

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// history runs a query for the range of the given length that ends now.
func (ha *harness) history(length job.Duration, q query.HistoryQuery) *query.History {
	ha.t.Helper()
	ha.flush()
	q.Now, q.Since, q.Until, q.Limit, q.Points = ha.now, ha.now.Add(-length), ha.now+1, 10, true
	h, err := ha.machine.Query().History(ha.t.Context(), &q)
	if err != nil {
		ha.t.Fatal(err)
	}
	return h
}

// runTimedJob runs a job that waits for a second and then runs for the given time.
func (ha *harness) runTimedJob(run job.Duration, outcome job.Outcome, state job.State) job.ID {
	id := ha.mustApply(submitCommand(nil)).Job
	ha.now = ha.now.Add(job.Second - 1)
	ha.dispatch(id)
	ha.now = ha.now.Add(run - 1)
	ha.finishAttempt(id, outcome, state, nil)
	return id
}

func (ha *harness) historyRowCount() (n int64) {
	ha.flush()
	if err := ha.machine.liveStore.DB.LookupRow(ha.t.Context(), "SELECT count(*) FROM history", nil, &n); err != nil {
		ha.t.Fatal(err)
	}
	return n
}

func TestHistorySurvivesRestartsAndDeletedJobs(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	id := h.runTimedJob(job.Minute, job.OutcomeCompleted, job.Completed)
	h.mustApply(&command.Delete{Jobs: []job.ID{id}})
	h.flush()
	h.reopen()
	h.runTimedJob(2*job.Minute, job.OutcomeTimedOut, job.TimedOut)
	h.runTimedJob(3*job.Minute, job.OutcomeFailed, job.Pending)
	h.dispatch(h.runTimedJob(20*job.Minute, job.OutcomeLost, job.Pending))

	want := record.HistoryStats{Submitted: 4, Completed: 1, Failed: 1, FailedAttempts: 2}
	for range 3 { // the last job is not known to have started
		want.Wait.Add(job.Second)
	}
	for minutes := range job.Duration(3) {
		want.Run.Add((minutes + 1) * job.Minute)
	}
	for i, length := range []job.Duration{job.Hour, job.Day, 7 * job.Day, 30 * job.Day} {
		got := h.history(length, query.HistoryQuery{Compare: true})
		if got.Step != record.HistoryResolutions[i].Step || got.HasPrevious || !reflect.DeepEqual(got.Series[0].Total, want) {
			t.Errorf("last %s: step %s, previous range %t, total %+v; want %+v", length, got.Step, got.HasPrevious, got.Series[0].Total, want)
		}
	}

	h.now = h.now.Add(8 * job.Day)
	h.runTimedJob(job.Hour, job.OutcomeCompleted, job.Completed)
	s := h.history(7*job.Day, query.HistoryQuery{Compare: true, GroupBy: "type"}).Series[0]
	if s.Name != "email.send" || s.Total.Run.Percentile(50) != job.Hour || !reflect.DeepEqual(s.Previous, want) {
		t.Errorf("series %q has total %+v and previous %+v, want one slow job and then %+v", s.Name, s.Total, s.Previous, want)
	}
}

func TestHistoryDistinguishesIdleTimeFromOutages(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	commitAfter := func(d job.Duration, term uint64) job.Time {
		h.now, h.lastIndex = h.now.Add(d), h.lastIndex+1
		e := command.Entry{LeaderTime: h.now, Items: []command.Item{{Command: &command.RecordUptime{}}}}
		data, err := e.Append(nil)
		if err == nil {
			_, err = h.machine.Apply([]Entry{{Index: h.lastIndex, Term: term, Data: data}})
		}
		if err != nil {
			t.Fatal(err)
		}
		return h.now
	}
	created := commitAfter(1, 1)
	commitAfter(record.UptimeInterval, 1)
	stopped := commitAfter(3*job.Second, 2) // a failover is not a gap
	restarted := commitAfter(3*job.Minute, 3)
	resumed := commitAfter(20*job.Minute, 3) // the process was suspended
	h.now = h.now.Add(4 * job.Minute)

	got := h.history(job.Hour, query.HistoryQuery{LeaderTerm: 3})
	want := []query.TimeRange{{Since: got.Since, Until: created}, {Since: stopped + 1, Until: restarted}, {Since: restarted + 1, Until: resumed}}
	if !slices.Equal(got.Gaps, want) {
		t.Errorf("got gaps %v, want %v", got.Gaps, want)
	}
	for at, want := range map[job.Time]bool{got.Since: false, created.Add(2 * job.Minute): true, stopped.Add(job.Minute): false, h.now: true} {
		if got.HasData[job.Duration(at-got.Since)/got.Step] != want {
			t.Errorf("the point at %s has data: %t, want %t", at, !want, want)
		}
	}
	want = append(want, query.TimeRange{Since: resumed + 1, Until: h.now})
	if got := h.history(job.Hour, query.HistoryQuery{}); !slices.Equal(got.Gaps, want) {
		t.Errorf("without a leader, got gaps %v, want %v", got.Gaps, want)
	}
}

func TestHistorySurvivesClockJump(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	for _, jump := range []job.Duration{0, 365 * job.Day, -365 * job.Day} {
		h.now = h.now.Add(jump)
		h.runTimedJob(job.Second, job.OutcomeCompleted, job.Completed)
	}
	for _, length := range []job.Duration{job.Hour, 30 * job.Day} {
		if got := h.history(length, query.HistoryQuery{}).Series[0].Total; got.Completed != 2 || got.Run.Min != job.Second {
			t.Errorf("last %s: got %+v, want the jobs from before and after the jump, and no zero durations", length, got)
		}
	}
}

func TestHistoryExpires(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	for i := range 400 {
		h.now = h.now.Add(6 * job.Hour)
		h.mustApply(submitCommand(nil))
		if i%70 == 0 {
			h.flush()
		}
	}
	want := int64(1) // of the open periods, only the minute has a row
	for _, r := range record.HistoryResolutions {
		want += r.Kept - 1
	}
	if got := h.historyRowCount(); got != want {
		t.Errorf("got %d rows, want %d", got, want)
	}
	h.wantSameHashAfterReplay()
}

// wantSameHashAfterReplay applies the log to a replica that neither flushes nor restarts.
func (ha *harness) wantSameHashAfterReplay() {
	ha.t.Helper()
	want, replica := ha.verifyAndHash(), newHarness(ha.t, Config{})
	if _, err := replica.machine.Apply(ha.appliedEntries); err != nil {
		ha.t.Fatal(err)
	}
	if !bytes.Equal(replica.stateHashAt(ha.lastIndex), want) {
		ha.t.Error("the replica has different rows")
	}
}

func TestHistoryLimitsSeries(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := newHarness(t, Config{})
	h.now = record.StartOfStep(h.now, job.Day).Add(job.Day)
	const limit = tables.MaxHistorySeries
	for round := range 2 {
		var flood []command.Command
		for i := range limit - 100 {
			flood = append(flood, submitCommand(func(s *model.Spec) { s.Type = fmt.Sprintf("t%d-%d", round, i) }))
		}
		h.apply(flood...)
		h.flush()
		h.reopen()
	}
	if got := h.historyRowCount(); got != limit+1 {
		t.Errorf("got %d rows, want %d and an overflow row", got, limit)
	}
	h.now = h.now.Add(job.Minute)
	for _, tt := range []struct {
		q          query.HistoryQuery
		lastSeries int64
		incomplete bool
	}{
		{query.HistoryQuery{}, 2 * (limit - 100), false},
		{query.HistoryQuery{GroupBy: "type"}, 2*(limit-100) - 10, true},
		{query.HistoryQuery{Types: []string{"t0-0"}}, 1, true},
	} {
		got := h.history(job.Day, tt.q)
		if n := got.Series[len(got.Series)-1].Total.Submitted; n != tt.lastSeries || got.Incomplete != tt.incomplete {
			t.Errorf("%+v: the last series has %d jobs, and incomplete is %t", tt, n, got.Incomplete)
		}
	}
	h.wantSameHashAfterReplay()
}

func TestDeletingNamespaceDeletesHistory(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetNamespace{Name: "n"})
	apply := func(c command.Command) job.ID { return h.applyItems(command.Item{Namespace: "n", Command: c})[0].Job }
	for range 3 {
		h.flush()
		h.now = h.now.Add(job.Minute)
		id := apply(submitCommand(nil))
		apply(&command.Cancel{Job: id})
		apply(&command.Delete{Jobs: []job.ID{id}})
	}
	h.mustApply(&command.DeleteNamespace{Name: "n"})
	h.mustApply(&command.SetNamespace{Name: "n"})
	apply(submitCommand(nil))
	if got := h.history(job.Day, query.HistoryQuery{Namespace: "n"}).Series[0].Total; got.Submitted != 1 || h.historyRowCount() != 1 {
		t.Errorf("got %+v in %d rows, want only the job of the new namespace", got, h.historyRowCount())
	}
	h.wantSameHashAfterReplay()
}

func TestErrorGroupTrend(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	for i, hours := range []job.Duration{1, 100, 0, 0, 2} {
		h.now = record.StartOfStep(h.now, job.Hour).Add(hours * job.Hour)
		id := h.mustApply(submitCommand(func(s *model.Spec) { s.Queue = fmt.Sprint("q", i%2) })).Job
		h.dispatch(id)
		h.finishAttempt(id, job.OutcomeFailed, job.Failed, nil)
	}
	h.flush()
	for _, f := range []model.JobFilter{{}, {Text: "email"}} { // from counters, and from a scan
		got, err := h.machine.Query().DeadLetterGroups(t.Context(), f, 0)
		if err != nil || len(got.Groups) != 1 || got.Groups[0].Trend != (record.ErrorTrend{1, 0, 3}) {
			t.Errorf("filter %q: got %+v, %v; want the trend 1, 0, 3", f.String(), got, err)
		}
	}
}

func TestRunTimeIncludesAllSegments(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	id := h.tickNow(job.TickFired)
	segment := func(outcome job.Outcome, state job.State) {
		h.now = h.now.Add(5 * job.Second)
		if h.job(id).State == job.Scheduled {
			h.mustApply(&command.Promote{Job: id})
		}
		h.dispatch(id)
		h.now = h.now.Add(job.Second - 1)
		h.finishAttempt(id, outcome, state, nil)
	}
	segment(job.OutcomeSnoozed, job.Scheduled)
	segment(job.OutcomeFailed, job.Pending)
	for range job.MaxAttemptsKept + 5 {
		segment(job.OutcomeSnoozed, job.Scheduled)
	}
	h.flush()
	h.reopen()
	segment(job.OutcomeLost, job.Pending)
	segment(job.OutcomeCompleted, job.Completed)
	const want = (job.MaxAttemptsKept + 6) * job.Second
	if got := h.history(job.Day, query.HistoryQuery{}).Series[0].Total.Run; got.Count != 2 || got.Min != 2*job.Second || got.Max != want {
		t.Errorf("got run times %+v, want 2s and %s", got, want)
	}
	if got := h.wantOutcomes(0, "completed").LastSuccess.Duration; got != want {
		t.Errorf("the schedule's result took %s, want %s", got, want)
	}
}

func TestPausedTimeIsNotWaitTime(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	id, other := h.mustApply(submitCommand(nil)).Job, h.mustApply(submitCommand(nil)).Job
	h.mustApply(&command.PauseJob{Job: id, Paused: true})
	h.now = h.now.Add(job.Hour)
	h.mustApply(&command.PauseJob{Job: id})
	h.flush()
	groups, err := h.machine.Query().FirstPendingJobs(t.Context(), h.job(id).QueueKey(), "email.send", 100)
	if err != nil || len(groups) != 1 || groups[0].Job != other {
		t.Errorf("got %+v, %v; want job %d to have waited longest", groups, err, other)
	}
	h.dispatch(id)
	h.finishAttempt(id, job.OutcomeCompleted, job.Completed, nil)
	if got := h.history(job.Day, query.HistoryQuery{}).Series[0].Total.Wait; got.Max != 1 {
		t.Errorf("got wait times %+v, want 1ms", got)
	}
}

func TestLostAttemptIsNotWaitTime(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	id := h.mustApply(submitCommand(nil)).Job
	h.dispatch(id)
	h.now = h.now.Add(job.Hour)
	lostAt := h.now
	h.mustApply(&command.FinishAttempt{Job: id, Fence: h.job(id).Fence, Outcome: job.OutcomeLost, NextState: job.Pending})
	h.flush()
	groups, err := h.machine.Query().FirstPendingJobs(t.Context(), h.job(id).QueueKey(), "email.send", 100)
	if err != nil || len(groups) != 1 || groups[0].ReadyAt < lostAt {
		t.Errorf("got %+v, %v; want a wait since %s", groups, err, lostAt)
	}
}

func TestHistoryCountsExpiredJobs(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	id := h.mustApply(submitCommand(func(s *model.Spec) { s.ExpiresAt = h.now + 10 })).Job
	h.now += 20
	h.mustApply(&command.Expire{Job: id})
	if got := h.history(job.Hour, query.HistoryQuery{}).Series[0].Total; got.Expired != 1 || got.Failed != 0 {
		t.Errorf("got %+v, want one expired job and no failures", got)
	}
}

func TestHistoryCompactionIsDeterministic(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.now = record.StartOfStep(h.now, job.Day).Add(job.Day)
	for d := job.Duration(1); d < job.Minute; d += d/8 + 1 {
		if h.runTimedJob(d, job.OutcomeCompleted, job.Completed); d > 40*job.Second {
			h.flush()
			h.reopen()
		}
	}
	h.now = h.now.Add(job.Minute)
	h.mustApply(&command.RecordUptime{})
	if got := h.history(30*job.Day, query.HistoryQuery{}).Series[0].Total.Run; len(got.Bins) != 64 {
		t.Errorf("got %d bins, want 64", len(got.Bins))
	}
	h.wantSameHashAfterReplay()
}

func TestErrorGroupSurvivesRetry(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	fail := func(id job.ID) {
		h.dispatch(id)
		h.finishAttempt(id, job.OutcomeFailed, job.Failed, nil)
	}
	groups := func() []query.DeadLetterGroup {
		got, err := h.machine.Query().DeadLetterGroups(t.Context(), model.JobFilter{}, 0)
		if err != nil {
			t.Fatal(err)
		}
		return got.Groups
	}
	h.now = record.StartOfStep(h.now, job.Hour).Add(job.Hour)
	var id job.ID
	var first job.Time
	for i := range 205 {
		h.now = h.now.Add(job.Second)
		id = h.mustApply(submitCommand(func(s *model.Spec) { s.Type = fmt.Sprint("t", i) })).Job
		fail(id)
		first = h.job(id).FinishedAt
		h.mustApply(&command.RetryDeadLetters{Jobs: []job.ID{id}})
	}
	rows := 0
	h.machine.liveStore.Tables.ErrorGroups.Each(func(model.Key, *record.DeadLetterGroup) { rows++ })
	if listed := len(groups()); listed != 0 || rows != 200 {
		t.Errorf("%d empty groups are listed and %d are stored, want 0 and 200", listed, rows)
	}
	h.flush()
	h.now = h.now.Add(job.Hour)
	fail(id)
	if got := groups(); len(got) != 1 || got[0].Count != 1 || got[0].FirstFailedAt != first || got[0].Trend != (record.ErrorTrend{1, 1}) {
		t.Errorf("got %+v, want one job, first seen at %v, and the trend 1, 1", got, first)
	}
	h.checkCountersMatchJobs()
	h.wantSameHashAfterReplay()
}
