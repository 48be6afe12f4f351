package featuretest

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var maxSizePayload = job.JSON(`"` + strings.Repeat("x", job.MaxPayloadBytes-2) + `"`)

func TestLargeJobsAreBoundedInBytes(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const count = 8
	h := machinetest.New(t, fsm.Config{MaxJobCacheBytes: 4 << 20, MaxDirtyBytes: 2 << 20, MaxEventRingBytes: 2 << 20})
	var all []job.ID
	for range count {
		all = append(all, h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = maxSizePayload })).Job)
	}
	h.Flush()
	slices.Reverse(all)
	within := func(t *testing.T, when string) {
		t.Helper()
		h.Flush()
		if held := h.Live().Tables.Jobs.Stats.Bytes(); held > 5<<20 || held < 0 {
			t.Errorf("%s: got %d bytes of jobs in memory, want at most 5 MiB", when, held)
		}
		sum := int64(0)
		h.Live().Tables.Jobs.Each(func(_ job.ID, j *model.Job) { sum += int64(record.JobSize(j)) })
		if held := h.Live().Tables.Jobs.Stats.Bytes(); sum != held {
			t.Errorf("%s: tracked size is %d bytes, but the actual size is %d", when, held, sum)
		}
	}
	within(t, "submitted")
	t.Run("read one by one", func(t *testing.T) {
		for _, id := range all {
			if j := h.Job(id); len(j.Payload) != job.MaxPayloadBytes {
				t.Fatalf("job %d has a payload of %d bytes, want the maximum size", id, len(j.Payload))
			}
		}
		within(t, "read")
	})
	for _, f := range []model.JobFilter{{}, {States: []job.State{job.Pending}}, {States: []job.State{job.Pending, job.Dispatched, job.Scheduled}}, {Text: "xx"}} {
		t.Run("listed", func(t *testing.T) {
			var got []job.ID
			for after := job.ID(0); ; {
				page, next, err := h.Machine.Query().ListJobsWithoutTimeout(t.Context(), f, after, 1000)
				if err != nil {
					t.Fatal(err)
				}
				size := 0
				for _, j := range page {
					got, size = append(got, j.ID), size+record.JobSize(j)
				}
				if size > 2*machinetest.CopyOfMaxPageBytes+job.MaxPayloadBytes {
					t.Fatalf("a page of %d bytes exceeds the limit", size)
				}
				if after = next; next == 0 {
					break
				}
			}
			if !slices.Equal(got, all) {
				t.Errorf("got %v, want %v", got, all)
			}
		})
	}
	t.Run("ready", func(t *testing.T) {
		ready, err := h.Machine.Query().ReadyJobs(t.Context(), query.ReadyGroup{Queue: "default", Type: "email.send"}, query.ReadyCursor{}, 1000)
		if err != nil || len(ready) != count || ready[0].MemoryBytes < job.MaxPayloadBytes {
			t.Fatalf("ReadyJobs returned %d jobs, %v; want all jobs with their sizes", len(ready), err)
		}
		within(t, "listed as ready")
	})
	t.Run("active", func(t *testing.T) {
		for i, id := range all {
			fence := h.Dispatch(id)
			if i%2 == 0 {
				h.MustApply(&command.StartAttempt{Job: id, Fence: fence})
			}
		}
		h.Flush()
		jobs, err := h.ActiveJobs(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got := idsOfJobs(jobs)
		want := slices.Clone(all)
		slices.Reverse(want)
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		within(t, "dispatched")
	})
}
