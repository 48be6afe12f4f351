package retention

import (
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
)

func testDigest(n int) string { return fmt.Sprintf("sha256:%064d", n) }

func uploadArtifact(l *fsmtest.FakeRaftLog, n int, retention job.Duration) {
	id := fmt.Sprint("upload-", n)
	l.MustApply(&command.StartUpload{Upload: id, Digest: testDigest(n), Size: 1, Retention: retention, QuotaBytes: 100},
		&command.AppendUpload{Upload: id, Digest: testDigest(n), Data: []byte("x")})
}

func hasArtifact(t *testing.T, l *fsmtest.FakeRaftLog, n int) bool {
	t.Helper()
	_, err := l.Machine.Query().Artifact(t.Context(), "", testDigest(n))
	if err != nil && job.KindOf(err) != job.NotFound {
		t.Fatal(err)
	}
	return err == nil
}

func TestArtifactsExpire(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		uploadArtifact(l, 1, 5*job.Minute)
		uploadArtifact(l, 2, 5*job.Minute)
		l.MustApply(&command.SetNamespace{Name: "other"})
		if _, err := l.Propose(t.Context(), command.Item{Namespace: "other", Command: submitCommand(model.Spec{Payload: job.JSON(`"` + testDigest(1) + `"`)})}); err != nil {
			t.Fatal(err)
		}
		advanceClock(4 * time.Minute)
		if !hasArtifact(t, l, 1) {
			t.Error("an artifact expired early")
		}
		l.MustApply(&command.StartUpload{Upload: "again", Digest: testDigest(2), Size: 1, Retention: job.Hour})
		advanceClock(15 * time.Minute)
		if hasArtifact(t, l, 1) || !hasArtifact(t, l, 2) {
			t.Error("want only the renewed artifact; a job in another namespace is not a reference")
		}
	})
}

// finishAttempt dispatches the job with the given ID, and ends its attempt with c.
func finishAttempt(l *fsmtest.FakeRaftLog, id job.ID, c command.FinishAttempt) {
	dispatch := &command.Dispatch{Job: id, Assign: command.Assignment{Agent: "x", Session: "1", Node: "n1"}}
	c.Job = id
	c.Fence = job.Fence(l.MustApply(dispatch)[0].Index)
	l.MustApply(&c)
}

// Otherwise, large payloads would fill the quota long before their jobs are deleted.
func TestPayloadKeepsArtifactUntilJobCompletes(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		checkLater := func(when string, want bool) {
			t.Helper()
			advanceClock(75 * time.Minute) // longer than the grace period and one scan interval
			if inJSON, inBytes := hasArtifact(t, l, 1), hasArtifact(t, l, 2); inJSON != want || inBytes != want {
				t.Errorf("%s: got exists=%t for JSON and %t for bytes, want %t", when, inJSON, inBytes, want)
			}
		}

		uploadArtifact(l, 1, job.Minute)
		uploadArtifact(l, 2, job.Minute)
		ids := []job.ID{
			l.MustApply(submitCommand(model.Spec{Payload: job.JSON(`"` + testDigest(1) + `"`), Retention: job.Day}))[0].Job,
			l.MustApply(submitCommand(model.Spec{PayloadBytes: []byte(testDigest(2)), Retention: job.Day}))[0].Job,
		}
		checkLater("pending", true)

		for _, id := range ids {
			finishAttempt(l, id, command.FinishAttempt{Outcome: job.OutcomeFailed, NextState: job.Failed})
		}
		checkLater("failed", true)

		for _, id := range ids {
			l.MustApply(&command.Retry{Job: id})
			finishAttempt(l, id, command.FinishAttempt{Outcome: job.OutcomeCompleted, NextState: job.Completed})
		}
		checkLater("completed", false)
	})
}

// A node that crashes cannot delete the upload that it was receiving.
func TestAbandonedUploadIsDeleted(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		const size = 3 * model.ArtifactChunkBytes
		l.MustApply(&command.StartUpload{Upload: "u", Digest: testDigest(1), Size: size, Retention: job.Day, QuotaBytes: size})
		l.MustApply(submitCommand(model.Spec{Payload: job.JSON(`"` + testDigest(1) + `"`)}))
		for i := range int64(2) { // a slow upload does not expire
			advanceClock(150 * time.Second)
			l.MustApply(&command.AppendUpload{Upload: "u", Digest: testDigest(1), Offset: i * model.ArtifactChunkBytes, Data: make([]byte, model.ArtifactChunkBytes)})
		}
		advanceClock(4 * time.Minute)
		if got := l.Machine.Query().ArtifactUsage(""); got != (model.ArtifactUsage{}) {
			t.Errorf("the upload still uses %+v", got)
		}
		for seq := range int64(2) {
			if _, err := l.Machine.Query().ArtifactChunk(t.Context(), &model.Artifact{Upload: "u"}, seq); job.KindOf(err) != job.NotFound {
				t.Errorf("chunk %d: got %v, want it to be deleted", seq, err)
			}
		}
	})
}

// Each artifact has one kind of reference, which lasts for weeks. For example, a rollout waits for a
// device that is offline.
func TestReferencedArtifactsDoNotExpire(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		finishJob := func(spec model.Spec, c command.FinishAttempt) []command.Command {
			id := l.MustApply(submitCommand(spec))[0].Job
			finishAttempt(l, id, c)
			return []command.Command{&command.Delete{Jobs: []job.ID{id}}}
		}
		l.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
		startRun := func(input job.JSON) []command.Command {
			id := l.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1, Input: input}})[0].Job
			return []command.Command{
				&command.AdvanceRun{Run: id, Transition: model.RunTransition{Status: model.RunStatus{State: job.RunCompleted, FinishedAt: job.TimeOf(time.Now())}, RunEnded: true}},
				&command.DeleteRuns{Runs: []job.ID{id}},
			}
		}
		template := func(payload job.JSON) model.Template {
			return model.Template{Spec: submitCommand(model.Spec{Payload: payload}).Spec}
		}
		// Each function stores a reference and returns the commands that remove it.
		references := []struct {
			name string
			add  func(ref job.JSON) []command.Command
		}{
			{"a pending job", func(ref job.JSON) []command.Command {
				id := l.MustApply(submitCommand(model.Spec{Payload: ref}))[0].Job
				return []command.Command{&command.Cancel{Job: id}, &command.Delete{Jobs: []job.ID{id}}}
			}},
			{"a dead letter", func(ref job.JSON) []command.Command {
				return finishJob(model.Spec{Payload: ref, MaxAttempts: 1}, command.FinishAttempt{Outcome: job.OutcomeFailed, NextState: job.Failed})
			}},
			{"a completed job's result", func(ref job.JSON) []command.Command {
				return finishJob(model.Spec{}, command.FinishAttempt{Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{Result: ref}})
			}},
			{"an unfinished run", startRun},
			{"a completed run", func(ref job.JSON) []command.Command {
				commands := startRun(ref)
				l.MustApply(commands[0])
				return commands[1:]
			}},
			{"a batch's callback", func(ref job.JSON) []command.Command {
				id := l.MustApply(&command.CreateBatch{KeepOpen: true, Spec: model.BatchSpec{OnFailure: new(template(ref))}})[0].Job
				return []command.Command{&command.CloseBatch{Batch: id}, &command.DeleteBatches{Batches: []job.ID{id}}}
			}},
			{"a schedule", func(ref job.JSON) []command.Command {
				spec := model.ScheduleSpec{Expressions: []string{"@yearly"}, Template: template(ref)}
				model.NormalizeScheduleSpec(&spec)
				l.MustApply(&command.SetSchedule{Name: "s", Spec: spec})
				return []command.Command{&command.DeleteSchedule{Name: "s"}}
			}},
			{"an old version of a workflow", func(ref job.JSON) []command.Command {
				l.MustApply(&command.SetWorkflow{Name: "v", Source: ref}, &command.SetWorkflow{Name: "v", Source: []byte("steps: []")})
				return []command.Command{&command.DeleteWorkflow{Name: "v"}}
			}},
			{"a twin", func(ref job.JSON) []command.Command {
				l.MustApply(&command.ChangeTwin{Agents: []model.Key{"a"}, Side: model.TwinDesired, Patch: ref})
				return []command.Command{&command.DeleteTwin{Agent: "a"}}
			}},
		}
		var removals []command.Command
		for i, r := range references {
			uploadArtifact(l, i, job.Day)
			removals = append(removals, r.add(job.JSON(`{"firmware":"`+testDigest(i)+`"}`))...)
		}
		service := New(Config{Machine: l.Machine, Propose: l.Propose})
		checkAfter := func(d time.Duration, want bool) {
			t.Helper()
			advanceClock(d)
			due, err := l.Machine.Query().DueArtifacts(t.Context(), job.TimeOf(time.Now()), maxArtifactsPerSweep)
			if err == nil {
				err = service.expireArtifacts(t.Context(), due)
			}
			if err != nil || len(due) != len(references) {
				t.Errorf("got %d expired artifacts and the error %v", len(due), err)
			}
			for i, r := range references {
				if got := hasArtifact(t, l, i); got != want {
					t.Errorf("the artifact of %s: got exists=%t, want %t", r.name, got, want)
				}
			}
		}
		for range 3 {
			checkAfter(14*24*time.Hour, true)
		}
		l.MustApply(removals...)
		checkAfter(time.Hour, false)
	})
}
