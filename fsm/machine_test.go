package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestMachine(t *testing.T) {
	t.Parallel()
	t.Run("a job runs to completion and survives a restart", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		if got := h.Job(id).State; got != job.Pending {
			t.Fatalf("got state %s after submission, want pending", got)
		}
		a := machinetest.Assignment()
		h.MustApply(&command.Dispatch{Job: id, Assign: a})
		fence := h.Job(id).Fence
		if fence != job.Fence(h.LastIndex) {
			t.Errorf("got fence %d, want the log index %d", fence, h.LastIndex)
		}
		h.MustApply(&command.StartAttempt{Job: id, Fence: fence})
		h.MustApply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{Result: job.JSON(`1`)}})
		for range 2 {
			j := h.Job(id)
			if j.State != job.Completed || string(j.Result) != "1" || j.Rev != 4 || len(j.Attempts) != 1 || len(j.EventIndexes) != 4 {
				t.Errorf("got %+v", j)
			}
			q, err := h.Machine.Queue("default")
			if err != nil || q.CountsByState[job.Completed] != 1 || q.CountsByState[job.Pending] != 0 {
				t.Errorf("got queue %+v, %v; want 1 completed job", q, err)
			}
			events, err := h.Machine.JobEvents(t.Context(), id)
			if err != nil || len(events) != 4 {
				t.Errorf("got events %v, %v; want 4", events, err)
			}
			h.Reopen()
		}
	})
}

func TestBackPressure(t *testing.T) {
	t.Parallel()
	t.Run("Apply flushes when too many jobs are dirty", func(t *testing.T) {
		m, err := fsm.Open(t.Context(), fsm.Config{Dir: t.TempDir(), MaxDirtyJobs: 10})
		if err != nil {
			t.Fatal(err)
		}
		h := &machinetest.Harness{T: t, Machine: m, Now: 1, StopFlusher: func() {}}
		t.Cleanup(h.Close)
		for range 50 {
			h.Apply(machinetest.SubmitCommand(nil), machinetest.SubmitCommand(nil), machinetest.SubmitCommand(nil))
			if n := m.Stats().DirtyJobs; n > 12 {
				t.Fatalf("got %d dirty jobs, want at most 12", n)
			}
		}
	})
	t.Run("Apply flushes when too many bytes are dirty", func(t *testing.T) {
		m, err := fsm.Open(t.Context(), fsm.Config{Dir: t.TempDir(), MaxDirtyBytes: 100_000})
		if err != nil {
			t.Fatal(err)
		}
		h := &machinetest.Harness{T: t, Machine: m, Now: 1, StopFlusher: func() {}}
		t.Cleanup(h.Close)
		big := machinetest.SubmitCommand(func(x *model.Spec) { x.Payload = make([]byte, 10_000) })
		for range 50 {
			h.MustApply(big)
			if n := m.Stats().DirtyBytes; n > 130_000 {
				t.Fatalf("got %d dirty bytes, want at most 130000", n)
			}
		}
		id := h.MustApply(big).Job
		for i := range 50 {
			h.MustApply(&command.EditJob{Job: id, Change: job.JobChange{Payload: job.JSON(fmt.Sprintf("%10000d", i))}})
			if x := m.Stats(); x.AppliedIndex-x.FlushedIndex > 12 { // each edit emits an event, which keeps that version of the payload in memory until the next flush
				t.Fatalf("%d payload versions of one job are in memory, want at most 12", x.AppliedIndex-x.FlushedIndex)
			}
		}
		h.Flush()
		id = h.MustApply(machinetest.SubmitCommand(nil)).Job
		before := dirtyJobBytes(m)
		h.Dispatch(id)
		h.FinishAttempt(id, job.OutcomeCompleted, job.Completed, nil)
		if after := dirtyJobBytes(m); after > 2*before {
			t.Errorf("a job's third version counts as %d dirty bytes, want at most twice the first version's %d", after, before)
		}
	})
}

func TestMetrics(t *testing.T) {
	t.Parallel()
	r := prometheus.NewPedanticRegistry()
	h := machinetest.New(t, fsm.Config{Registerer: r})
	h.MustApply(machinetest.SubmitCommand(nil))
	h.Flush()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string]float64)
	for _, f := range families {
		if !strings.HasPrefix(f.GetName(), "orrery_fsm_") || f.GetHelp() == "" {
			t.Errorf("metric %q has the wrong prefix or no help text (%q)", f.GetName(), f.GetHelp())
		}
		got[f.GetName()] = f.GetMetric()[0].GetCounter().GetValue() + f.GetMetric()[0].GetGauge().GetValue()
	}
	for name, want := range map[string]float64{
		"orrery_fsm_applied_entries_total":  1,
		"orrery_fsm_applied_commands_total": 1,
		"orrery_fsm_applied_index":          1,
		"orrery_fsm_flushed_index":          1,
	} {
		if got[name] != want {
			t.Errorf("%s = %v, want %v", name, got[name], want)
		}
	}
	h.Reopen() // this registers the metrics again, which panics if Close left them registered
}

func dirtyJobBytes(m *fsm.Machine) int {
	_, bytes := m.Internals().Live().Tables.Jobs.Stats.DirtyRowsAndBytes()
	return bytes
}
