package featuretest

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func idsOfJobs(jobs []*model.Job) []job.ID {
	list := make([]job.ID, len(jobs))
	for i, j := range jobs {
		list[i] = j.ID
	}
	return list
}

// harnessWithMixedJobs returns a harness with three jobs in each state, followed by one failed job
// that has tags, metadata and its own queue.
func harnessWithMixedJobs(t *testing.T) *machinetest.Harness {
	h := machinetest.New(t, fsm.Config{})
	for i := range 3 {
		for _, s := range job.States {
			h.Now += 1000
			j := jobInState(h, s)
			_ = j
			_ = i
		}
	}
	id := h.MustApply(machinetest.SubmitCommand(func(spec *model.Spec) {
		spec.Type, spec.Queue, spec.Tags, spec.CorrelationID = "report.make", "reports", []string{"big", "q3"}, "order-7"
		spec.Metadata = job.Labels{{Key: "env", Value: "prod"}, {Key: "team", Value: "Blue"}}
		spec.Payload = job.JSON(`{"title":"Quarterly Figures"}`)
	})).Job
	h.Dispatch(id)
	h.FinishAttempt(id, job.OutcomeFailed, job.Failed, func(c *command.FinishAttempt) {
		c.Error = &job.Failure{Kind: "exit", Message: "Printer on fire"}
	})
	h.Flush()
	return h
}

func TestListJobs(t *testing.T) {
	t.Parallel()
	h := harnessWithMixedJobs(t)
	const last = 28
	all := make(map[job.ID]*model.Job)
	for id := job.ID(1); id <= last; id++ {
		all[id] = h.Job(id)
	}
	tests := []struct {
		name  string
		f     model.JobFilter
		match func(*model.Job) bool
	}{
		{"everything", model.JobFilter{}, func(*model.Job) bool { return true }},
		{"one open state", model.JobFilter{States: []job.State{job.Pending}}, func(j *model.Job) bool { return j.State == job.Pending }},
		{"completed", model.JobFilter{States: []job.State{job.Completed}}, func(j *model.Job) bool { return j.State == job.Completed }},
		{"several open states", model.JobFilter{States: []job.State{job.Failed, job.Pending, job.Failed}}, func(j *model.Job) bool { return j.State == job.Failed || j.State == job.Pending }},
		{"open and completed", model.JobFilter{States: []job.State{job.Completed, job.Running}}, func(j *model.Job) bool { return j.State == job.Completed || j.State == job.Running }},
		{"queue", model.JobFilter{Queues: []string{"reports", "none"}}, func(j *model.Job) bool { return j.Queue == "reports" }},
		{"queue and state", model.JobFilter{Queues: []string{"default"}, States: []job.State{job.Failed}}, func(j *model.Job) bool { return j.Queue == "default" && j.State == job.Failed }},
		{"type", model.JobFilter{Types: []string{"report.make"}}, func(j *model.Job) bool { return j.Type == "report.make" }},
		{"agent", model.JobFilter{Agents: []string{"agent-1"}}, func(j *model.Job) bool { return j.Agent == "agent-1" }},
		{"a tag", model.JobFilter{Tags: []string{"big"}}, func(j *model.Job) bool { return j.ID == last }},
		{"both tags", model.JobFilter{Tags: []string{"q3", "big"}}, func(j *model.Job) bool { return j.ID == last }},
		{"prefix of a tag", model.JobFilter{Tags: []string{"bi"}}, func(*model.Job) bool { return false }},
		{"one tag does not match", model.JobFilter{Tags: []string{"big", "q4"}}, func(*model.Job) bool { return false }},
		{"metadata", model.JobFilter{Metadata: job.Labels{{Key: "env", Value: "prod"}}}, func(j *model.Job) bool { return j.ID == last }},
		{"metadata value does not match", model.JobFilter{Metadata: job.Labels{{Key: "env", Value: "prod"}, {Key: "team", Value: "blue"}}}, func(*model.Job) bool { return false }},
		{"correlation id", model.JobFilter{CorrelationID: "order-7"}, func(j *model.Job) bool { return j.ID == last }},
		{"error kind", model.JobFilter{ErrorKinds: []string{"exit"}}, func(j *model.Job) bool { return j.ID == last }},
		{"text in the payload", model.JobFilter{Text: "quarterly FIG"}, func(j *model.Job) bool { return j.ID == last }},
		{"text in the error", model.JobFilter{Text: "on fire", States: []job.State{job.Failed, job.Completed}}, func(j *model.Job) bool { return j.ID == last }},
		{"text in the metadata", model.JobFilter{Text: "blue"}, func(j *model.Job) bool { return j.ID == last }},
		{"text does not match", model.JobFilter{Text: "nowhere"}, func(*model.Job) bool { return false }},
		{"created", model.JobFilter{CreatedAfter: all[5].CreatedAt, CreatedBefore: all[9].CreatedAt}, func(j *model.Job) bool { return j.ID >= 5 && j.ID < 9 }},
		{"finished", model.JobFilter{FinishedAfter: all[6].FinishedAt, FinishedBefore: all[15].FinishedAt}, func(j *model.Job) bool {
			return j.FinishedAt >= all[6].FinishedAt && j.FinishedAt < all[15].FinishedAt
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var want []job.ID
			for id := job.ID(last); id > 0; id-- {
				if tt.match(all[id]) {
					want = append(want, id)
				}
			}
			for _, limit := range []int{1, 2, 5, 100} {
				var got []job.ID
				after := job.ID(0)
				for pages := 0; ; pages++ {
					jobs, next, err := h.Machine.Query().ListJobsWithoutTimeout(t.Context(), tt.f, after, limit)
					if err != nil {
						t.Fatal(err)
					}
					if len(jobs) > limit || pages > last {
						t.Fatalf("page %d has %d jobs, want at most %d", pages, len(jobs), limit)
					}
					got = append(got, idsOfJobs(jobs)...)
					if next == 0 {
						break
					}
					after = next
				}
				if !slices.Equal(got, want) {
					t.Errorf("limit %d: got %v, want %v", limit, got, want)
				}
			}
			if n, _, err := h.Machine.Query().CountJobsWithin(t.Context(), tt.f, 0); err != nil || n != int64(len(want)) {
				t.Errorf("CountJobs = %d, %v; want %d", n, err, len(want))
			}
		})
	}
	t.Run("cancelled context", func(t *testing.T) {
		gone := errors.New("gone")
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(gone)
		if _, _, err := h.Machine.Query().ListJobsWithoutTimeout(ctx, model.JobFilter{}, 0, 10); err == nil {
			t.Error("ListJobs returned no error for a cancelled context")
		}
	})
}

func TestDeadLetterGroups(t *testing.T) {
	t.Parallel()
	h := harnessWithMixedJobs(t)
	for range 2 { // both jobs fall into one error group, which must show the newer message
		j := jobInState(h, job.Pending)
		h.Dispatch(j.ID)
		h.FinishAttempt(j.ID, job.OutcomeFailed, job.Failed, func(c *command.FinishAttempt) {
			c.Error = &job.Failure{Kind: "error", Message: fmt.Sprint("message ", j.ID)}
		})
	}
	h.Flush()
	all, err := h.Machine.Query().DeadLetterGroups(t.Context(), model.JobFilter{}, 0)
	if err != nil || len(all.Groups) != 3 || all.Total != 9 || all.TotalIsLowerBound || all.ScannedJobCount != 0 {
		t.Fatalf("DeadLetterGroups = %+v, %v; want 9 jobs in 3 groups", all, err)
	}
	groups := all.Groups
	if g := groups[0]; g.Type != "email.send" || g.ErrorKind != "" || g.Count != 6 || g.FirstFailedAt >= g.LastFailedAt {
		t.Errorf("first %+v", g)
	}
	if g := groups[1]; g.ErrorKind != "error" || g.Count != 2 || g.NewestMessage != fmt.Sprint("message ", g.NewestJob) {
		t.Errorf("second %+v", g)
	}
	for _, tt := range []struct {
		name string
		f    model.JobFilter
		want int64
	}{
		{"by type", model.JobFilter{Types: []string{"report.make"}}, 1},
		{"by text", model.JobFilter{Text: "printer"}, 1},
		{"timed out", model.JobFilter{States: []job.State{job.TimedOut, job.Pending}}, 3},
		{"state outside the dead-letter queue", model.JobFilter{States: []job.State{job.Pending}}, 0},
	} {
		some, err := h.Machine.Query().DeadLetterGroups(t.Context(), tt.f, 0)
		var n int64
		for _, g := range some.Groups {
			n += g.Count
		}
		if err != nil || n != tt.want || some.Total != n {
			t.Errorf("%s: got %+v, %v; want %d jobs", tt.name, some, err, tt.want)
		}
	}
}

func TestReadyJobs(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	for i := range 60 {
		h.MustApply(machinetest.SubmitCommand(func(x *model.Spec) {
			x.Priority = i % 4
			x.Type = []string{"a", "b"}[i%3%2]
			if i%5 == 0 {
				x.Queue = "other"
			}
		}))
	}
	h.MustApply(machinetest.SubmitCommand(func(x *model.Spec) { x.RunAt = h.Now.Add(job.Hour); x.Type = "delayed" }))
	h.Flush()
	want := func(queue, typ string) []job.ID {
		var list []*model.Job
		for id := job.ID(1); id <= 60; id++ {
			if j := h.Job(id); j.State == job.Pending && j.Queue == queue && j.Type == typ {
				list = append(list, j)
			}
		}
		slices.SortFunc(list, func(x, y *model.Job) int {
			return cmp.Or(y.Priority-x.Priority, cmp.Compare(x.ReadyAt, y.ReadyAt), cmp.Compare(x.ID, y.ID))
		})
		return idsOfJobs(list)
	}
	check := func(t *testing.T) {
		t.Helper()
		for _, g := range []query.ReadyGroup{{Queue: "default", Type: "a"}, {Queue: "default", Type: "b"}, {Queue: "other", Type: "a"}, {Queue: "other", Type: "none"}} {
			for _, limit := range []int{1, 3, 100} {
				var got []job.ID
				var after query.ReadyCursor
				for {
					jobs, err := h.Machine.Query().ReadyJobs(t.Context(), g, after, limit)
					if err != nil || len(jobs) > limit {
						t.Fatalf("ReadyJobs returned %d jobs, error %v", len(jobs), err)
					}
					for _, j := range jobs {
						got = append(got, j.ID)
					}
					if len(jobs) < limit {
						break
					}
					after = jobs[len(jobs)-1].ReadyCursor
				}
				if !slices.Equal(got, want(string(g.Queue), g.Type)) {
					t.Errorf("%v, limit %d: got %v, want %v", g, limit, got, want(string(g.Queue), g.Type))
				}
			}
		}
	}
	t.Run("ordered by priority, then age", check)
	t.Run("groups with pending jobs", func(t *testing.T) {
		groups, err := readyGroups(t.Context(), h.Machine)
		if err != nil || !slices.Equal(groups, []query.ReadyGroup{{Queue: "default", Type: "a"}, {Queue: "default", Type: "b"}, {Queue: "other", Type: "a"}, {Queue: "other", Type: "b"}}) {
			t.Errorf("wrong ready groups %v, error %v", groups, err)
		}
	})
	t.Run("excludes jobs dispatched since the last flush", func(t *testing.T) {
		h.StopFlusher() // no more background flushes
		h.StopFlusher = func() {}
		for id := job.ID(1); id < 40; id++ {
			h.Dispatch(id)
		}
		check(t)
	})
	t.Run("caches the returned rows for Apply", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		for range 100 {
			h.MustApply(machinetest.SubmitCommand(nil))
		}
		h.Reopen()
		if _, err := h.Machine.Query().ReadyJobs(t.Context(), query.ReadyGroup{Queue: "default", Type: "email.send"}, query.ReadyCursor{}, 100); err != nil {
			t.Fatal(err)
		}
		_, before := h.Machine.Internals().JobCacheLookups()
		for id := job.ID(1); id <= 100; id++ {
			h.Dispatch(id)
		}
		if _, after := h.Machine.Internals().JobCacheLookups(); after != before {
			t.Errorf("got %d cache misses, want 0", after-before)
		}
	})
}

func TestDueJobs(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	base := h.Now.Add(job.Hour)
	for i := range 10 {
		h.MustApply(machinetest.SubmitCommand(func(x *model.Spec) { x.RunAt = base + job.Time(10*((i*7)%10)) }))
	}
	h.Flush()
	due, next, err := h.Machine.Query().DueJobIDs(t.Context(), base+35, 100)
	if err != nil || len(due) != 4 || next != base+40 {
		t.Errorf("DueJobIDs = %v, next at offset %d, %v; want 4 jobs and 40", due, next-base, err)
	}
	if !slices.IsSortedFunc(due, func(x, y job.ID) int { return cmp.Compare(h.Job(x).ReadyAt, h.Job(y).ReadyAt) }) {
		t.Errorf("due jobs are not ordered by time: %v", due)
	}
	if due, next, _ := h.Machine.Query().DueJobIDs(t.Context(), base+35, 2); len(due) != 2 || next != base+20 {
		t.Errorf("with a limit: got %v, next at offset %d; want 2 jobs and 20", due, next-base)
	}
	h.MustApply(&command.Promote{Job: due[0]}) // the index may still list this job, but the next query must omit it
	if again, _, _ := h.Machine.Query().DueJobIDs(t.Context(), base+35, 100); slices.Contains(again, due[0]) {
		t.Errorf("a promoted job is still listed as due: %v", again)
	}
	if due, next, err := h.Machine.Query().DueJobIDs(t.Context(), base+1000, 100); err != nil || len(due) != 9 || next != 0 {
		t.Errorf("DueJobIDs = %v, %d, %v; want 9 jobs and no next time", due, next, err)
	}
	if _, next, _ := h.Machine.Query().DueJobIDs(t.Context(), 0, 100); next == 0 {
		t.Error("got no next due time although jobs are scheduled")
	}
}

func TestExpiringJobs(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	at := h.Now.Add(job.Hour)
	submit := func(when job.Time) job.ID {
		return h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.ExpiresAt = when })).Job
	}
	first, second, started, revoked, later := submit(at), submit(at+1), submit(at+2), submit(at+3), submit(at+100)
	submit(0)
	h.Dispatch(started)
	h.FinishAttempt(started, job.OutcomeFailed, job.Pending, nil)
	h.Dispatch(revoked)
	h.FinishAttempt(revoked, job.OutcomeRevoked, job.Pending, nil)
	h.Flush()
	got, next, err := h.Machine.Query().JobIDsDueForCheck(t.Context(), at+50, 100)
	if err != nil || !slices.Equal(got, []job.ID{first, second, revoked}) || next != at+100 {
		t.Errorf("JobIDsDueForCheck = %v, next at offset %d, %v; want the 3 unstarted jobs and 100", got, next-at, err)
	}
	_ = later
}

func TestActiveAndEndedJobs(t *testing.T) {
	t.Parallel()
	h := harnessWithMixedJobs(t)
	var active, ended []job.ID
	for id := job.ID(1); id <= 28; id++ {
		switch s := h.Job(id).State; {
		case s.Active():
			active = append(active, id)
		case s.Terminal():
			ended = append(ended, id)
		}
	}
	slices.SortStableFunc(ended, func(a, b job.ID) int { return int(h.Job(a).FinishedAt - h.Job(b).FinishedAt) })
	if jobs, err := h.ActiveJobs(t.Context()); err != nil || !slices.Equal(idsOfJobs(jobs), active) {
		t.Errorf("got active jobs %v and error %v, want %v", idsOfJobs(jobs), err, active)
	}
	for _, failed := range []bool{false, true} {
		want := slices.DeleteFunc(slices.Clone(ended), func(id job.ID) bool { return h.Job(id).State.DeadLetter() != failed })
		if got := idsOfJobs(machinetest.FinishedJobs(h, failed)); !slices.Equal(got, want) {
			t.Errorf("failed=%t: got finished jobs %v, want %v", failed, got, want)
		}
	}
}

// TestQueueCountersMatchRows compares the maintained counters with a count of the rows.
func TestQueueCountersMatchRows(t *testing.T) {
	t.Parallel()
	h := harnessWithMixedJobs(t)
	for range 2 {
		for _, q := range h.Machine.Queues() {
			for _, s := range job.States {
				var n int64
				err := h.Live().DB.ScanPool.QueryRowContext(t.Context(), "SELECT count(*) FROM jobs WHERE place = ? || ' ' || type AND state = ?", q.Name, s).Scan(&n)
				if err != nil || n != q.CountsByState[s] {
					t.Errorf("queue %s has %d rows in state %s, but its counter is %d (error %v)", q.Name, n, s, q.CountsByState[s], err)
				}
			}
		}
		h.Reopen()
	}
	s := h.Machine.Stats()
	if s.Queues != 2 || s.Jobs[job.Failed] != 4 || s.AppliedIndex != h.LastIndex || s.FlushedIndex != h.LastIndex || s.DatabaseBytes == 0 {
		t.Errorf("stats %+v", s)
	}
}

// TestColumnsMatchDocuments checks that the columns of every job match its encoded document.
func TestColumnsMatchDocuments(t *testing.T) {
	t.Parallel()
	h := harnessWithMixedJobs(t)
	h.MustApply(&command.SetSchedule{Name: "nightly", Spec: model.ScheduleSpec{Expressions: []string{"@daily"}, Template: model.Template{Spec: machinetest.SubmitCommand(nil).Spec}}})
	h.MustApply(&command.TriggerSchedule{Schedule: "nightly", BackfillTimes: []job.Time{5, 6}})
	h.MustApply(&command.TriggerSchedule{Schedule: "nightly"})
	h.Flush()
	checkColumnsMatchDocuments(t, h, 31)
}

func checkColumnsMatchDocuments(t *testing.T, h *machinetest.Harness, rows int) {
	t.Helper()
	n, jobColumns := 0, strings.Count(record.JobColumnsSQL, ",")+1
	err := h.Live().DB.ForEachRow(t.Context(), "SELECT "+record.JobColumnsSQL+" FROM jobs ORDER BY id", func(r database.RowScanner) error {
		n++
		got := make([]any, jobColumns)
		to := make([]any, jobColumns)
		for i := range got {
			to[i] = &got[i]
		}
		if err := r.Scan(to...); err != nil {
			return err
		}
		doc, _ := got[14].([]byte)
		j, err := record.DecodeDoc[model.Job](doc)
		if err != nil {
			return err
		}
		want := make([]driver.NamedValue, jobColumns)
		record.BindJobColumns(want, j, doc)
		for i := range want {
			if !reflect.DeepEqual(any(want[i].Value), got[i]) {
				t.Errorf("job %d, column %d: got %v, want %v", j.ID, i, got[i], want[i].Value)
			}
		}
		return nil
	})
	if err != nil || n != rows {
		t.Errorf("got %d rows, want %d (error %v)", n, rows, err)
	}
}

func TestListJobsBySchedule(t *testing.T) {
	t.Parallel()
	h := harnessWithMixedJobs(t)
	list := func(f model.JobFilter, after job.ID, limit int) ([]job.ID, job.ID) {
		t.Helper()
		h.Flush()
		jobs, next, err := h.Machine.Query().ListJobsWithoutTimeout(t.Context(), f, after, limit)
		if err != nil {
			t.Fatal(err)
		}
		return idsOfJobs(jobs), next
	}
	if got, _ := list(model.JobFilter{Schedules: []string{"a"}}, 0, 9); len(got) != 0 {
		t.Errorf("on a schema without schedules: got jobs %v, want none", got)
	}
	if n, _, err := h.Machine.Query().CountJobsWithin(t.Context(), model.JobFilter{Schedules: []string{"a"}}, 0); n != 0 || err != nil {
		t.Errorf("on a schema without schedules: CountJobs = %d, %v; want 0", n, err)
	}
	created := map[string][]job.ID{}
	for _, name := range []string{"a", "b", "c"} {
		h.MustApply(&command.SetSchedule{Name: name, Spec: model.ScheduleSpec{Expressions: []string{"@daily"}, Template: model.Template{Spec: machinetest.SubmitCommand(nil).Spec}}})
	}
	for range 3 {
		for _, name := range []string{"a", "b", "c"} {
			created[name] = append(created[name], h.MustApply(&command.TriggerSchedule{Schedule: name, BackfillTimes: []job.Time{5, 6}}).Jobs...)
		}
		h.MustApply(machinetest.SubmitCommand(nil))
	}
	for _, x := range created {
		slices.Reverse(x)
	}
	both := slices.Concat(created["a"], created["c"])
	slices.SortFunc(both, func(x, y job.ID) int { return cmp.Compare(y, x) })
	h.MustApply(&command.Cancel{Job: created["a"][2]})
	tests := []struct {
		name   string
		filter model.JobFilter
		want   []job.ID
	}{
		{"one", model.JobFilter{Schedules: []string{"a"}}, created["a"]},
		{"two schedules, one listed twice", model.JobFilter{Schedules: []string{"c", "a", "c"}}, both},
		{"with a state", model.JobFilter{Schedules: []string{"a"}, States: []job.State{job.Cancelled, job.Running}}, created["a"][2:3]},
		{"with a queue that does not match", model.JobFilter{Schedules: []string{"a"}, Queues: []string{"nowhere"}}, nil},
		{"a schedule without jobs", model.JobFilter{Schedules: []string{"d"}}, nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got, next := list(tt.filter, 0, 100); !slices.Equal(got, tt.want) || next != 0 {
				t.Errorf("got %v with cursor %d, want %v and no cursor", got, next, tt.want)
			}
			var paged []job.ID
			for after := job.ID(0); ; {
				got, next := list(tt.filter, after, 2)
				paged = append(paged, got...)
				if after = next; next == 0 {
					break
				}
			}
			if !slices.Equal(paged, tt.want) {
				t.Errorf("with paging: got %v, want %v", paged, tt.want)
			}
			if n, _, err := h.Machine.Query().CountJobsWithin(t.Context(), tt.filter, 0); err != nil || n != int64(len(tt.want)) {
				t.Errorf("CountJobs = %d, %v; want %d", n, err, len(tt.want))
			}
		})
	}
}

// readyGroups lists all groups of pending jobs.
func readyGroups(ctx context.Context, m *fsm.Machine) ([]query.ReadyGroup, error) {
	var groups []query.ReadyGroup
	var last query.ReadyGroup
	for {
		found, err := m.Query().NextReadyGroup(ctx, &last)
		if err != nil || !found {
			return groups, err
		}
		groups = append(groups, last)
	}
}
