package featuretest

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// checkCountersMatchJobs checks the job type and error group counters against a scan of all jobs.
func checkCountersMatchJobs(ha *machinetest.Harness) {
	ha.T.Helper()
	ha.Flush()
	types, groups := map[record.QueueTypeKey]*[10]int64{}, map[model.Key]int64{}
	err := integrity.ForEachVerifiedJob(ha.T.Context(), ha.Live().DB, func(j *model.Job) error {
		key := record.QueueTypeKey{Queue: j.QueueKey(), Type: j.Type}
		if types[key] == nil {
			types[key] = new([10]int64)
		}
		types[key][j.State]++
		if j.State.DeadLetter() != (j.ErrorGroup != "") {
			ha.T.Errorf("job %d has state %s, which is inconsistent with error group %q", j.ID, j.State, j.ErrorGroup)
		}
		if j.ErrorGroup != "" {
			groups[record.ErrorGroupKey(j.QueueKey(), j.ErrorGroup)]++
		}
		return nil
	})
	if err != nil {
		ha.T.Fatal(err)
	}
	n := 0
	for _, namespace := range ha.Machine.Namespaces() {
		name := namespace.Name
		if name == job.DefaultNamespace {
			name = ""
		}
		for _, c := range ha.Machine.JobCountsByQueueAndType(name) {
			n++
			if want := types[record.QueueTypeKey{Queue: model.KeyOf(c.Namespace, c.Queue), Type: c.Type}]; want == nil || c.CountsByState != *want {
				ha.T.Errorf("type %s in queue %s: got counts %v, want %v", c.Type, c.Queue, c.CountsByState, want)
			}
		}
	}
	if n != len(types) {
		ha.T.Errorf("got counts for %d types, want %d", n, len(types))
	}
	n = 0
	ha.Live().Tables.ErrorGroups.Each(func(key model.Key, g *record.DeadLetterGroup) {
		if g.Count > 0 {
			n++
		}
		if g.Count != groups[key] {
			ha.T.Errorf("group %s: got count %d, want %d", key, g.Count, groups[key])
		}
	})
	if n != len(groups) || n != ha.Live().Tables.ErrorGroups.GroupCount {
		ha.T.Errorf("got %d group rows and GroupCount %d, want %d", n, ha.Live().Tables.ErrorGroups.GroupCount, len(groups))
	}
}

func TestTypeCounts(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetNamespace{Name: "team-a"})
	applyInNamespace(h, "team-a", machinetest.SubmitCommand(nil))
	var all []job.ID
	for range 2 {
		for _, s := range job.States {
			all = append(all, jobInState(h, s).ID)
		}
	}
	checkCountersMatchJobs(h)
	h.Reopen()
	checkCountersMatchJobs(h)
	h.MustApply(&command.EditJob{Job: all[1], Change: job.JobChange{Queue: "mail"}})
	h.MustApply(&command.RetryDeadLetters{Jobs: all, NewQueue: "again"})
	checkCountersMatchJobs(h)
	h.MustApply(&command.Delete{Jobs: all})
	checkCountersMatchJobs(h)

	t.Run("a backup with correct counters is accepted", func(t *testing.T) {
		path := h.WriteBackupFile()
		info, err := backupfile.Verify(t.Context(), path)
		if err == nil {
			err = machinetest.StrictDryRunRestore(t.Context(), path, info)
		}
		if err != nil {
			t.Error(err)
		}
	})
}

func TestRecentCounts(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.Now = 1_700_000_000_000
	end := func(n int, outcome job.Outcome, next job.State) {
		for range n {
			id := h.MustApply(machinetest.SubmitCommand(nil)).Job
			h.Dispatch(id)
			h.FinishAttempt(id, outcome, next, nil)
		}
	}
	is := func(completed, failed int64) {
		t.Helper()
		counts := h.Machine.JobCountsByQueueAndType("")[0]
		if c, f := record.SlidingWindowCounts(counts.RecentCompleted).LastMinute(h.Now), record.SlidingWindowCounts(counts.RecentFailed).LastMinute(h.Now); c != completed || f != failed {
			t.Errorf("got %d completed and %d failed, want %d and %d", c, f, completed, failed)
		}
	}
	end(3, job.OutcomeCompleted, job.Completed)
	end(2, job.OutcomeFailed, job.Pending)
	is(0, 0) // LastMinute omits the current ten-second slot until the slot has ended
	h.Now = h.Now.Add(record.RecentSlotWidth)
	is(3, 2)
	end(1, job.OutcomeCompleted, job.Completed)
	h.Now = h.Now.Add(5 * record.RecentSlotWidth)
	is(4, 2)
	h.Reopen()
	h.Now = h.Now.Add(record.RecentSlotWidth)
	is(1, 0)
	end(1, job.OutcomeFailed, job.Failed) // the ring buffer of time slots has wrapped around, so this job is counted in the reused oldest slot
	h.Now = h.Now.Add(record.RecentSlotWidth)
	is(0, 1)
	h.Now = h.Now.Add(job.Day)
	is(0, 0)
}

func TestErrorGroups(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	die := func(queue, kind, message string) job.ID {
		id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Queue = queue })).Job
		h.Dispatch(id)
		h.FinishAttempt(id, job.OutcomeFailed, job.Failed, func(c *command.FinishAttempt) {
			c.Error = &job.Failure{Kind: kind, Message: message}
			c.ErrorPattern = model.NormalizeErrorMessage(message)
		})
		return id
	}
	for i := range 3 {
		die("mail", "smtp", fmt.Sprintf("user %d is unknown", i))
	}
	last := die("reports", "smtp", "user 7 is unknown")
	die("mail", "smtp", "mailbox is full")
	die("mail", "panic", "user 7 is unknown")
	groups, err := h.Machine.Query().DeadLetterGroups(t.Context(), model.JobFilter{}, 0)
	if err != nil || groups.Total != 6 || len(groups.Groups) != 3 || groups.ScannedJobCount != 0 {
		t.Fatalf("DeadLetterGroups = %+v, %v; want 6 jobs in 3 groups without a scan", groups, err)
	}
	g := groups.Groups[0]
	if g.Count != 4 || g.ErrorKind != "smtp" || g.NewestMessage != "user 7 is unknown" || g.NewestJob != last || g.LastFailedAt != h.Job(last).FinishedAt {
		t.Errorf("got largest group %+v, want the 4 jobs with an unknown user", g)
	}
	for _, tt := range []struct {
		f    model.JobFilter
		want int64
	}{
		{model.JobFilter{ErrorGroup: g.ID}, 4},
		{model.JobFilter{ErrorGroup: g.ID, Queues: []string{"mail"}}, 3},
		{model.JobFilter{ErrorKinds: []string{"panic"}}, 1},
		{model.JobFilter{Queues: []string{"reports"}}, 1},
		{model.JobFilter{ErrorGroup: g.ID, Text: "user 1"}, 1},
	} {
		h.Flush()
		jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(t.Context(), tt.f, 0, 100)
		if err != nil || int64(len(jobs)) != tt.want {
			t.Errorf("%s: listed %d jobs, %v; want %d", tt.f.String(), len(jobs), err, tt.want)
		}
		groups, err := h.Machine.Query().DeadLetterGroups(t.Context(), tt.f, 0)
		if err != nil || groups.Total != tt.want {
			t.Errorf("%s: got groups %+v, %v; want %d jobs", tt.f.String(), groups, err, tt.want)
		}
	}
	checkCountersMatchJobs(h)

	t.Run("the number of groups is limited", func(t *testing.T) {
		h.Live().Tables.ErrorGroups.GroupCount += tables.MaxErrorGroups / 2
		a, c := h.Job(die("mail", "smtp", "no route")), h.Job(die("mail", "smtp", "no disk"))
		if a.ErrorGroup != c.ErrorGroup || a.ErrorGroup == "" {
			t.Errorf("got groups %q and %q, want one shared group", a.ErrorGroup, c.ErrorGroup)
		}
		h.Live().Tables.ErrorGroups.GroupCount += tables.MaxErrorGroups / 2
		if x := h.Job(die("mail", "other", "x")); x.ErrorGroup != "" {
			t.Errorf("got group %q at the limit, want none", x.ErrorGroup)
		}
		if x := h.Job(die("mail", "smtp", "user 9 is unknown")); x.ErrorGroup != g.ID {
			t.Errorf("got group %q, want the existing group", x.ErrorGroup)
		}
	})
}
