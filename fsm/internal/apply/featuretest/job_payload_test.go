package featuretest

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func randomJSONString(size int) job.JSON {
	b := make([]byte, size*3/4)
	rand.Read(b)
	return job.JSON(`"` + base64.StdEncoding.EncodeToString(b) + `"`)
}

func submitPayload(ha *machinetest.Harness, payload job.JSON) job.ID {
	return ha.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = payload })).Job
}

func TestLargePayloadIsWrittenOnce(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	payload := randomJSONString(512 << 10)
	id := submitPayload(h, payload)
	change := func(c command.Command) command.Result {
		h.Reopen() // empties the WAL and the cache
		r := h.MustApply(c)
		h.Flush()
		_, wal := h.Live().DB.FileSizes()
		t.Logf("%T wrote %d bytes", c, wal)
		if wal > int64(len(payload)/2) {
			t.Errorf("%T rewrote the payload", c)
		}
		return r
	}
	fence := job.Fence(change(&command.Dispatch{Job: id, Assign: machinetest.Assignment()}).Index)
	change(&command.SetProgress{Job: id, Fence: fence, Progress: job.Progress{Message: "half"}})
	change(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	h.Reopen()
	if !bytes.Equal(h.Job(id).Payload, payload) {
		t.Error("the payload has changed")
	}
}

func TestLargePayloadFollowsItsJob(t *testing.T) {
	t.Parallel()
	h, ctx := machinetest.New(t, fsm.Config{}), t.Context()
	wantRows := func(want int) {
		t.Helper()
		h.Reopen()
		var n int
		if err := h.Live().DB.LookupRow(ctx, "SELECT count(*) FROM job_payloads", nil, &n); err != nil || n != want {
			t.Fatalf("%d stored payloads, want %d (error %v)", n, want, err)
		}
	}
	id := submitPayload(h, randomJSONString(9000))
	fail := func() {
		fence := job.Fence(h.MustApply(&command.Dispatch{Job: id, Assign: machinetest.Assignment()}).Index)
		h.Reopen()
		if active, err := h.ActiveJobs(ctx); err != nil || len(active) != 1 {
			t.Fatalf("%d active jobs, error %v", len(active), err)
		}
		h.MustApply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeFailed, NextState: job.Failed})
	}
	for _, size := range []int{9000, 100, 9000} {
		fail()
		payload := randomJSONString(size)
		h.MustApply(&command.RetryDeadLetters{Jobs: []job.ID{id}, NewPayload: payload})
		wantRows(size / 9000)
		q := h.Machine.Query()
		found, _, err := q.ListJobsWithoutTimeout(ctx, model.JobFilter{Text: string(payload[50:70])}, 0, 10)
		if err != nil || len(found) != 1 || !bytes.Equal(found[0].Payload, payload) {
			t.Fatalf("a search for the new payload found %d jobs, error %v", len(found), err)
		}
		if ready, err := q.ReadyJobs(ctx, query.ReadyGroupOf(found[0]), query.ReadyCursor{}, 10); err != nil || len(ready) != 1 {
			t.Errorf("%d ready jobs, error %v", len(ready), err)
		}
		if _, err := q.UnreferencedArtifacts(ctx, map[model.Key]bool{"unused": true}); err != nil {
			t.Error(err)
		}
	}
	h.WriteBackupFile() // checks every row
	fail()
	h.MustApply(&command.Delete{Jobs: []job.ID{id}})
	wantRows(0)
}

func TestOnlyRandomPayloadsStaySeparateAfterCompaction(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	payloads := map[job.ID]job.JSON{}
	for _, payload := range []job.JSON{randomJSONString(9000), job.JSON(`"` + strings.Repeat("text ", 2000) + `"`)} {
		id := submitPayload(h, payload)
		fence := job.Fence(h.MustApply(&command.Dispatch{Job: id, Assign: machinetest.Assignment()}).Index)
		h.Flush()
		h.MustApply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
		payloads[id] = payload
	}
	h.Flush()
	h.Now += 120_000
	nextRange := make([]command.Command, 1024)
	for i := range nextRange {
		nextRange[i] = machinetest.SubmitCommand(nil)
	}
	h.Apply(nextRange...)
	h.Reopen()
	for _, rows := range []string{"job_payloads", "segments", "jobs WHERE state = 5"} {
		if n := h.SelectNumber("SELECT count(*) FROM " + rows); n != 1 {
			t.Errorf("%s: %d rows, want 1", rows, n)
		}
	}
	for id, want := range payloads {
		if !bytes.Equal(h.Job(id).Payload, want) {
			t.Errorf("the payload of job %d has changed", id)
		}
	}
}

func TestDamagedPayloadIsDetected(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	payload := make([]byte, 9000) // includes zero bytes and invalid UTF-8
	rand.Read(payload[1:])
	var ids [4]job.ID
	for i := range ids {
		ids[i] = h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload, s.PayloadBytes = nil, payload })).Job
	}
	h.Close()
	machinetest.ExecSQLOnFile(t, machinetest.FirstGenerationDBPath(h.Config.Dir), fmt.Sprintf(`DELETE FROM job_payloads WHERE job = %d;
		UPDATE job_payloads SET payload = zeroblob(9000) WHERE job = %d; UPDATE jobs SET payload_at = NULL WHERE id = %d`, ids[1], ids[2], ids[3]))
	h.Open()
	if !bytes.Equal(h.Job(ids[0]).PayloadBytes, payload) {
		t.Error("the intact payload has changed")
	}
	for _, id := range ids[1:] {
		if _, err := h.Machine.Job(t.Context(), id); !database.IsMissingOrDamaged(err) {
			t.Errorf("job %d: got %v, want a corruption error", id, err)
		}
	}
}
