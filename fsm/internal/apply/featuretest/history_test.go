package featuretest

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// readHistory runs a query for the range of the given length that ends now.
func readHistory(ha *machinetest.Harness, length job.Duration, q query.HistoryQuery) *query.History {
	ha.T.Helper()
	ha.Flush()
	q.Now, q.Since, q.Until, q.Limit, q.Points = ha.Now, ha.Now.Add(-length), ha.Now+1, 10, true
	h, err := ha.Machine.Query().History(ha.T.Context(), &q)
	if err != nil {
		ha.T.Fatal(err)
	}
	return h
}

// runTimedJob runs a job that waits for a second and then runs for the given time.
func runTimedJob(ha *machinetest.Harness, run job.Duration, outcome job.Outcome, state job.State) job.ID {
	id := ha.MustApply(machinetest.SubmitCommand(nil)).Job
	ha.Now = ha.Now.Add(job.Second - 1)
	ha.Dispatch(id)
	ha.Now = ha.Now.Add(run - 1)
	ha.FinishAttempt(id, outcome, state, nil)
	return id
}

func historyRowCount(ha *machinetest.Harness) (n int64) {
	ha.Flush()
	if err := ha.Live().DB.LookupRow(ha.T.Context(), "SELECT count(*) FROM history", nil, &n); err != nil {
		ha.T.Fatal(err)
	}
	return n
}

func TestHistorySurvivesRestartsAndDeletedJobs(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := runTimedJob(h, job.Minute, job.OutcomeCompleted, job.Completed)
	h.MustApply(&command.Delete{Jobs: []job.ID{id}})
	h.Flush()
	h.Reopen()
	runTimedJob(h, 2*job.Minute, job.OutcomeTimedOut, job.TimedOut)
	runTimedJob(h, 3*job.Minute, job.OutcomeFailed, job.Pending)
	h.Dispatch(runTimedJob(h, 20*job.Minute, job.OutcomeLost, job.Pending))

	want := record.HistoryStats{Submitted: 4, Completed: 1, Failed: 1, FailedAttempts: 2}
	for range 3 { // the last job is not known to have started
		want.Wait.Add(job.Second)
	}
	for minutes := range job.Duration(3) {
		want.Run.Add((minutes + 1) * job.Minute)
	}
	for i, length := range []job.Duration{job.Hour, job.Day, 7 * job.Day, 30 * job.Day} {
		got := readHistory(h, length, query.HistoryQuery{Compare: true})
		if got.Step != record.HistoryResolutions[i].Step || got.HasPrevious || !reflect.DeepEqual(got.Series[0].Total, want) {
			t.Errorf("last %s: step %s, previous range %t, total %+v; want %+v", length, got.Step, got.HasPrevious, got.Series[0].Total, want)
		}
	}

	h.Now = h.Now.Add(8 * job.Day)
	runTimedJob(h, job.Hour, job.OutcomeCompleted, job.Completed)
	s := readHistory(h, 7*job.Day, query.HistoryQuery{Compare: true, GroupBy: "type"}).Series[0]
	if s.Name != "email.send" || s.Total.Run.Percentile(50) != job.Hour || !reflect.DeepEqual(s.Previous, want) {
		t.Errorf("series %q has total %+v and previous %+v, want one slow job and then %+v", s.Name, s.Total, s.Previous, want)
	}
}

func TestHistoryDistinguishesIdleTimeFromOutages(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	commitAfter := func(d job.Duration, term uint64) job.Time {
		h.Now, h.LastIndex = h.Now.Add(d), h.LastIndex+1
		e := command.Entry{LeaderTime: h.Now, Items: []command.Item{{Command: &command.RecordUptime{}}}}
		data, err := e.Append(nil)
		if err == nil {
			_, err = h.Machine.Apply([]fsm.Entry{{Index: h.LastIndex, Term: term, Data: data}})
		}
		if err != nil {
			t.Fatal(err)
		}
		return h.Now
	}
	created := commitAfter(1, 1)
	commitAfter(record.UptimeInterval, 1)
	stopped := commitAfter(3*job.Second, 2) // a failover is not a gap
	restarted := commitAfter(3*job.Minute, 3)
	resumed := commitAfter(20*job.Minute, 3) // the process was suspended
	h.Now = h.Now.Add(4 * job.Minute)

	got := readHistory(h, job.Hour, query.HistoryQuery{LeaderTerm: 3})
	want := []query.TimeRange{{Since: got.Since, Until: created}, {Since: stopped + 1, Until: restarted}, {Since: restarted + 1, Until: resumed}}
	if !slices.Equal(got.Gaps, want) {
		t.Errorf("got gaps %v, want %v", got.Gaps, want)
	}
	for at, want := range map[job.Time]bool{got.Since: false, created.Add(2 * job.Minute): true, stopped.Add(job.Minute): false, h.Now: true} {
		if got.HasData[job.Duration(at-got.Since)/got.Step] != want {
			t.Errorf("the point at %s has data: %t, want %t", at, !want, want)
		}
	}
	want = append(want, query.TimeRange{Since: resumed + 1, Until: h.Now})
	if got := readHistory(h, job.Hour, query.HistoryQuery{}); !slices.Equal(got.Gaps, want) {
		t.Errorf("without a leader, got gaps %v, want %v", got.Gaps, want)
	}
}

func TestHistorySurvivesClockJump(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	for _, jump := range []job.Duration{0, 365 * job.Day, -365 * job.Day} {
		h.Now = h.Now.Add(jump)
		runTimedJob(h, job.Second, job.OutcomeCompleted, job.Completed)
	}
	for _, length := range []job.Duration{job.Hour, 30 * job.Day} {
		if got := readHistory(h, length, query.HistoryQuery{}).Series[0].Total; got.Completed != 2 || got.Run.Min != job.Second {
			t.Errorf("last %s: got %+v, want the jobs from before and after the jump, and no zero durations", length, got)
		}
	}
}

func TestHistoryExpires(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	for i := range 400 {
		h.Now = h.Now.Add(6 * job.Hour)
		h.MustApply(machinetest.SubmitCommand(nil))
		if i%70 == 0 {
			h.Flush()
		}
	}
	want := int64(1) // of the open periods, only the minute has a row
	for _, r := range record.HistoryResolutions {
		want += r.Kept - 1
	}
	if got := historyRowCount(h); got != want {
		t.Errorf("got %d rows, want %d", got, want)
	}
	wantSameHashAfterReplay(h)
}

// wantSameHashAfterReplay applies the log to a replica that neither flushes nor restarts.
func wantSameHashAfterReplay(ha *machinetest.Harness) {
	ha.T.Helper()
	want, replica := ha.VerifyAndHash(), machinetest.New(ha.T, fsm.Config{})
	if _, err := replica.Machine.Apply(ha.AppliedEntries); err != nil {
		ha.T.Fatal(err)
	}
	if !bytes.Equal(replica.StateHashAt(ha.LastIndex), want) {
		ha.T.Error("the replica has different rows")
	}
}

func TestHistoryLimitsSeries(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	h.Now = record.StartOfStep(h.Now, job.Day).Add(job.Day)
	const limit = tables.MaxHistorySeries
	for round := range 2 {
		var flood []command.Command
		for i := range limit - 100 {
			flood = append(flood, machinetest.SubmitCommand(func(s *model.Spec) { s.Type = fmt.Sprintf("t%d-%d", round, i) }))
		}
		h.Apply(flood...)
		h.Flush()
		h.Reopen()
	}
	if got := historyRowCount(h); got != limit+1 {
		t.Errorf("got %d rows, want %d and an overflow row", got, limit)
	}
	h.Now = h.Now.Add(job.Minute)
	for _, tt := range []struct {
		q          query.HistoryQuery
		lastSeries int64
		incomplete bool
	}{
		{query.HistoryQuery{}, 2 * (limit - 100), false},
		{query.HistoryQuery{GroupBy: "type"}, 2*(limit-100) - 10, true},
		{query.HistoryQuery{Types: []string{"t0-0"}}, 1, true},
	} {
		got := readHistory(h, job.Day, tt.q)
		if n := got.Series[len(got.Series)-1].Total.Submitted; n != tt.lastSeries || got.Incomplete != tt.incomplete {
			t.Errorf("%+v: the last series has %d jobs, and incomplete is %t", tt, n, got.Incomplete)
		}
	}
	wantSameHashAfterReplay(h)
}

func TestDeletingNamespaceDeletesHistory(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetNamespace{Name: "n"})
	apply := func(c command.Command) job.ID { return h.ApplyItems(command.Item{Namespace: "n", Command: c})[0].Job }
	for range 3 {
		h.Flush()
		h.Now = h.Now.Add(job.Minute)
		id := apply(machinetest.SubmitCommand(nil))
		apply(&command.Cancel{Job: id})
		apply(&command.Delete{Jobs: []job.ID{id}})
	}
	h.MustApply(&command.DeleteNamespace{Name: "n"})
	h.MustApply(&command.SetNamespace{Name: "n"})
	apply(machinetest.SubmitCommand(nil))
	if got := readHistory(h, job.Day, query.HistoryQuery{Namespace: "n"}).Series[0].Total; got.Submitted != 1 || historyRowCount(h) != 1 {
		t.Errorf("got %+v in %d rows, want only the job of the new namespace", got, historyRowCount(h))
	}
	wantSameHashAfterReplay(h)
}

func TestErrorGroupTrend(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	for i, hours := range []job.Duration{1, 100, 0, 0, 2} {
		h.Now = record.StartOfStep(h.Now, job.Hour).Add(hours * job.Hour)
		id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Queue = fmt.Sprint("q", i%2) })).Job
		h.Dispatch(id)
		h.FinishAttempt(id, job.OutcomeFailed, job.Failed, nil)
	}
	h.Flush()
	for _, f := range []model.JobFilter{{}, {Text: "email"}} { // from counters, and from a scan
		got, err := h.Machine.Query().DeadLetterGroups(t.Context(), f, 0)
		if err != nil || len(got.Groups) != 1 || got.Groups[0].Trend != (record.ErrorTrend{1, 0, 3}) {
			t.Errorf("filter %q: got %+v, %v; want the trend 1, 0, 3", f.String(), got, err)
		}
	}
}

func TestRunTimeIncludesAllSegments(t *testing.T) {
	t.Parallel()
	h := harnessWithSchedule(t, job.OverlapAllow)
	id := tickNow(h, job.TickFired)
	segment := func(outcome job.Outcome, state job.State) {
		h.Now = h.Now.Add(5 * job.Second)
		if h.Job(id).State == job.Scheduled {
			h.MustApply(&command.Promote{Job: id})
		}
		h.Dispatch(id)
		h.Now = h.Now.Add(job.Second - 1)
		h.FinishAttempt(id, outcome, state, nil)
	}
	segment(job.OutcomeSnoozed, job.Scheduled)
	segment(job.OutcomeFailed, job.Pending)
	for range job.MaxAttemptsKept + 5 {
		segment(job.OutcomeSnoozed, job.Scheduled)
	}
	h.Flush()
	h.Reopen()
	segment(job.OutcomeLost, job.Pending)
	segment(job.OutcomeCompleted, job.Completed)
	const want = (job.MaxAttemptsKept + 6) * job.Second
	if got := readHistory(h, job.Day, query.HistoryQuery{}).Series[0].Total.Run; got.Count != 2 || got.Min != 2*job.Second || got.Max != want {
		t.Errorf("got run times %+v, want 2s and %s", got, want)
	}
	if got := wantOutcomes(h, 0, "completed").LastSuccess.Duration; got != want {
		t.Errorf("the schedule's result took %s, want %s", got, want)
	}
}

func TestPausedTimeIsNotWaitTime(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id, other := h.MustApply(machinetest.SubmitCommand(nil)).Job, h.MustApply(machinetest.SubmitCommand(nil)).Job
	h.MustApply(&command.PauseJob{Job: id, Paused: true})
	h.Now = h.Now.Add(job.Hour)
	h.MustApply(&command.PauseJob{Job: id})
	h.Flush()
	groups, err := h.Machine.Query().FirstPendingJobs(t.Context(), h.Job(id).QueueKey(), "email.send", 100)
	if err != nil || len(groups) != 1 || groups[0].Job != other {
		t.Errorf("got %+v, %v; want job %d to have waited longest", groups, err, other)
	}
	h.Dispatch(id)
	h.FinishAttempt(id, job.OutcomeCompleted, job.Completed, nil)
	if got := readHistory(h, job.Day, query.HistoryQuery{}).Series[0].Total.Wait; got.Max != 1 {
		t.Errorf("got wait times %+v, want 1ms", got)
	}
}

func TestLostAttemptIsNotWaitTime(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	h.Dispatch(id)
	h.Now = h.Now.Add(job.Hour)
	lostAt := h.Now
	h.MustApply(&command.FinishAttempt{Job: id, Fence: h.Job(id).Fence, Outcome: job.OutcomeLost, NextState: job.Pending})
	h.Flush()
	groups, err := h.Machine.Query().FirstPendingJobs(t.Context(), h.Job(id).QueueKey(), "email.send", 100)
	if err != nil || len(groups) != 1 || groups[0].ReadyAt < lostAt {
		t.Errorf("got %+v, %v; want a wait since %s", groups, err, lostAt)
	}
}

func TestHistoryCountsExpiredJobs(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.ExpiresAt = h.Now + 10 })).Job
	h.Now += 20
	h.MustApply(&command.Expire{Job: id})
	if got := readHistory(h, job.Hour, query.HistoryQuery{}).Series[0].Total; got.Expired != 1 || got.Failed != 0 {
		t.Errorf("got %+v, want one expired job and no failures", got)
	}
}

func TestHistoryCompactionIsDeterministic(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.Now = record.StartOfStep(h.Now, job.Day).Add(job.Day)
	for d := job.Duration(1); d < job.Minute; d += d/8 + 1 {
		if runTimedJob(h, d, job.OutcomeCompleted, job.Completed); d > 40*job.Second {
			h.Flush()
			h.Reopen()
		}
	}
	h.Now = h.Now.Add(job.Minute)
	h.MustApply(&command.RecordUptime{})
	if got := readHistory(h, 30*job.Day, query.HistoryQuery{}).Series[0].Total.Run; len(got.Bins) != 64 {
		t.Errorf("got %d bins, want 64", len(got.Bins))
	}
	wantSameHashAfterReplay(h)
}

func TestErrorGroupSurvivesRetry(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	fail := func(id job.ID) {
		h.Dispatch(id)
		h.FinishAttempt(id, job.OutcomeFailed, job.Failed, nil)
	}
	groups := func() []query.DeadLetterGroup {
		got, err := h.Machine.Query().DeadLetterGroups(t.Context(), model.JobFilter{}, 0)
		if err != nil {
			t.Fatal(err)
		}
		return got.Groups
	}
	h.Now = record.StartOfStep(h.Now, job.Hour).Add(job.Hour)
	var id job.ID
	var first job.Time
	for i := range 205 {
		h.Now = h.Now.Add(job.Second)
		id = h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Type = fmt.Sprint("t", i) })).Job
		fail(id)
		first = h.Job(id).FinishedAt
		h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{id}})
	}
	rows := 0
	h.Live().Tables.ErrorGroups.Each(func(model.Key, *record.DeadLetterGroup) { rows++ })
	if listed := len(groups()); listed != 0 || rows != 200 {
		t.Errorf("%d empty groups are listed and %d are stored, want 0 and 200", listed, rows)
	}
	h.Flush()
	h.Now = h.Now.Add(job.Hour)
	fail(id)
	if got := groups(); len(got) != 1 || got[0].Count != 1 || got[0].FirstFailedAt != first || got[0].Trend != (record.ErrorTrend{1, 1}) {
		t.Errorf("got %+v, want one job, first seen at %v, and the trend 1, 1", got, first)
	}
	checkCountersMatchJobs(h)
	wantSameHashAfterReplay(h)
}
