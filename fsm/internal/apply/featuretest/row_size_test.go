package featuretest

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func TestSizesCountVariableFields(t *testing.T) {
	t.Parallel()
	const size = 20_000
	text := strings.Repeat("x", size)
	spec := func(s model.Spec) int { return record.JobSize(&model.Job{Spec: &s}) }
	version := func(j model.Job) int { return record.JobVersionSize(&j) }
	message := func(m model.RunMessage) int { return record.RunSize(&model.Run{Inbox: []model.RunMessage{m}}) }
	for field, weight := range map[string]int{
		"tags":            spec(model.Spec{Tags: []string{text}}),
		"requires":        spec(model.Spec{Requires: text}),
		"key expressions": spec(model.Spec{KeyExpressions: []string{text}}),
		"unique":          spec(model.Spec{Unique: &model.Unique{By: []string{text}}}),
		"error":           version(model.Job{Error: &job.Failure{Stack: text}}),
		"attempt agents":  version(model.Job{Attempts: slices.Repeat([]job.Attempt{{Agent: text[:size/10]}}, 10)}),
		"inbox error":     message(model.RunMessage{Error: &job.RunError{Message: text}}),
		"inbox reason":    message(model.RunMessage{Text: text}),
		"inbox steps":     message(model.RunMessage{JobSteps: &job.Steps{Done: []job.Step{{Name: text}}}}),
		"trigger error":   tables.RowBytes(&model.Workflow{TriggerError: text}),
	} {
		if weight < size {
			t.Errorf("%s: a field of %d bytes has an estimated size of only %d", field, size, weight)
		}
	}
}

func TestLongInboxShortensStepResults(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
	id := h.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1}}).Job
	text := strings.Repeat("m", 4096)
	for range runs.MinInboxLengthToShorten + 1 {
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{
			Kind: model.RunStepEnded, Step: "a", State: job.StepFailed,
			Error: &job.RunError{Kind: "error", Message: text}, JobSteps: &job.Steps{Done: []job.Step{{Name: "s"}}},
		}})
	}
	r, err := h.Machine.WorkflowRun(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := h.Live().Tables.Runs.CachedRowBytes(id); got != record.RunSize(r) {
		t.Errorf("the cache counts %d bytes for the run, want %d", got, record.RunSize(r))
	}
	if m := r.Inbox[runs.MinInboxLengthToShorten-1]; m.Error.Message != text || m.JobSteps == nil {
		t.Error("a result was truncated before the inbox reached minInboxLengthToShorten")
	}
	if m := r.Inbox[runs.MinInboxLengthToShorten]; m.Error.Message != record.TruncateEventDetail(text) || m.Error.Kind != "error" || m.JobSteps != nil {
		t.Errorf("the last result was not truncated correctly (%d bytes)", model.RunMessageSize(&m))
	}
}

func TestBacklogSpillsSmallOutputs(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
	id := h.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1}}).Job
	output := job.JSON(`"` + strings.Repeat("x", runs.MaxBacklogOutputBytes) + `"`)
	for range runs.BacklogInboxLength + 1 {
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunStepEnded, Step: "a", State: job.StepCompleted, Payload: output}})
	}
	r, err := h.Machine.WorkflowRun(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	if before, last := r.Inbox[runs.BacklogInboxLength-1], r.Inbox[runs.BacklogInboxLength]; before.SpilledPayloadRow != 0 || last.SpilledPayloadRow == 0 || last.Payload != nil {
		t.Errorf("only the last output should be spilled: %+v, %+v", before, last)
	}
}
