package runapi

import (
	"context"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/internal/model"
)

// Limits of one timeline request. The API documentation repeats them.
const (
	maxTimelineRows  = 20_000
	maxTimelineBytes = 64 << 20
)

// timelineReader converts steps, jobs and child runs to spans for one request. It counts the rows
// that it reads, and records the first error.
type timelineReader struct {
	h           *Handler
	now         job.Time
	mayView     func(*model.Run) bool
	rows, bytes int
	err         error
	graphs      map[definitionKey]map[string]api.WorkflowStep // by step ID
}

type definitionKey struct {
	workflow, loopStep string
	version            int
}

func (t *timelineReader) charge(bytes int) {
	t.rows++
	t.bytes += bytes
}

func (t *timelineReader) exhausted() bool {
	return t.err != nil || t.rows >= maxTimelineRows || t.bytes >= maxTimelineBytes
}

// check reports whether a read succeeded. A deleted row does not fail the request.
func (t *timelineReader) check(err error) bool {
	if err != nil && t.err == nil && job.KindOf(err) != job.NotFound {
		t.err = err
	}
	return err == nil
}

// node returns a step's definition. It is empty if the step is a compensation or the workflow was deleted.
func (t *timelineReader) node(ctx context.Context, run *model.Run, stepID string) api.WorkflowStep {
	key := definitionKey{workflow: run.Workflow, loopStep: run.LoopStep, version: run.Version}
	if t.graphs[key] == nil {
		t.graphs[key] = map[string]api.WorkflowStep{}
		if def, err := t.h.Definitions.ForRun(ctx, run); err == nil {
			for _, node := range def.Graph() {
				t.graphs[key][node.ID] = node
				t.charge(len(node.ID))
			}
		}
	}
	return t.graphs[key][stepID]
}

// firstStart estimates when a step first started, because a run stores only the start of the step's
// latest attempt or repetition. The estimate is the time at which the step became ready.
func (t *timelineReader) firstStart(ctx context.Context, run *model.Run, step *model.RunStep) job.Time {
	node := t.node(ctx, run, step.ID)
	// The first step of a catch or finally block has no dependencies from which to tell when it became ready.
	startsHandler := len(node.Needs) == 0 && (node.Finally || strings.HasPrefix(node.Branch, "catch"))
	if step.StartCount <= 1 || node.ID == "" || startsHandler {
		return step.StartedAt
	}

	ready := run.StartedAt
	if parent := run.Step(node.ParentStep); parent != nil {
		ready = parent.StartedAt
	}
	for _, id := range node.Needs {
		if need := run.Step(id); need != nil {
			ready = max(ready, need.FinishedAt)
		}
	}
	return min(ready, step.StartedAt)
}

func hasStarted(step *model.RunStep) bool {
	return step.StartedAt != 0 && step.State != job.StepSkipped
}

// executionCount returns the number of spans into which a step can be expanded: the items of a loop, or the
// jobs or child runs of a step that was repeated or retried. It returns zero for a step with a single execution.
func executionCount(step *model.RunStep, kind string) int64 {
	switch {
	case step.Loop != nil:
		return step.Loop.Total
	case step.Job != 0 || step.Run != 0:
		if step.StartCount > 1 {
			return int64(step.StartCount)
		}
	case step.Repetitions+step.ConsecutiveFailures > 0 && slices.Contains([]string{"job", "workflow", "steps"}, kind):
		return int64(step.StartCount) // the step is between two executions
	}
	return 0
}

func isGroup(kind string) bool { return kind == "steps" || kind == "parallel" || kind == "switch" }

func isWait(kind string) bool {
	return slices.Contains([]string{"wait", "delay", "until", "approval"}, kind)
}

// latestAttempt returns a period that covers a step's latest attempt.
func latestAttempt(step *model.RunStep) api.TimelinePeriod {
	return api.TimelinePeriod{StartedAt: step.StartedAt, FinishedAt: step.FinishedAt, Failed: step.State.Unsuccessful()}
}

// stepSpan returns the span of one step of a run. A step with several executions or nested steps is a group,
// which has no periods of its own. A step with one job or child run takes its periods from there. A step that
// only waits has none, and any other step has one period for its latest attempt.
func (t *timelineReader) stepSpan(ctx context.Context, run *model.Run, step *model.RunStep) (span api.TimelineSpan) {
	kind := t.node(ctx, run, step.ID).Kind
	executions := executionCount(step, kind)
	switch {
	case executions > 0, isGroup(kind) && step.Run == 0:
		span.Executions = executions
		span.Group = true
	case step.Job != 0 || step.Run != 0:
		span = t.jobOrRunSpan(ctx, step.Job, step.Run)
		span.Group = span.StartedAt == 0 // the wait and run times are unknown
	case !isWait(kind):
		span.Attempts = step.StartCount
		span.Periods, span.RunTimeMS = backend.SummarizePeriods([]api.TimelinePeriod{latestAttempt(step)}, t.now)
	}

	span.Step = step.ID
	span.State = step.State.String()
	span.StartedAt = t.firstStart(ctx, run, step)
	span.FinishedAt = step.FinishedAt
	return span
}

// jobOrRunSpan returns the span of a job or a child run. The span is empty if neither is available.
func (t *timelineReader) jobOrRunSpan(ctx context.Context, jobID, runID job.ID) api.TimelineSpan {
	if j := readRow(ctx, t, jobID, t.h.Machine.Job); j != nil {
		return t.jobSpan(j)
	}
	if run := readRow(ctx, t, runID, t.h.Machine.WorkflowRun); run != nil && t.mayView(run) {
		return t.runSpan(ctx, run)
	}
	return api.TimelineSpan{}
}

func (t *timelineReader) jobSpan(j *model.Job) api.TimelineSpan {
	span := api.TimelineSpan{
		Job:        j.ID,
		HasSteps:   j.Steps != nil,
		State:      j.StateLabel(),
		Attempts:   j.AttemptCount(),
		StartedAt:  j.CreatedAt,
		FinishedAt: j.FinishedAt,
	}
	if n := len(j.Attempts); n > 0 {
		span.Agent = j.Attempts[n-1].Agent
	}
	span.Periods, span.RunTimeMS = backend.SummarizePeriods(backend.AttemptPeriods(j), t.now)
	return span
}

// runSpan returns the span of a child run. It reads the run's jobs, but not its items or child runs.
func (t *timelineReader) runSpan(ctx context.Context, run *model.Run) api.TimelineSpan {
	span := api.TimelineSpan{
		Run:        run.ID,
		State:      run.State.String(),
		StartedAt:  run.CreatedAt,
		FinishedAt: run.FinishedAt,
	}
	if run.Agent != nil {
		span.Agent = run.Agent.ID
	}

	var periods []api.TimelinePeriod
	for i := range run.Steps {
		step := &run.Steps[i]
		kind := t.node(ctx, run, step.ID).Kind
		if !hasStarted(step) || isWait(kind) {
			continue
		}

		switch {
		case step.Run != 0 || executionCount(step, kind) > 0: // its executions are not read, so count the whole step as one period
			whole := latestAttempt(step)
			whole.StartedAt = t.firstStart(ctx, run, step)
			periods = append(periods, whole)
		case !isGroup(kind):
			if j := readRow(ctx, t, step.Job, t.h.Machine.Job); j != nil {
				periods = append(periods, backend.AttemptPeriods(j)...)
			} else {
				periods = append(periods, latestAttempt(step))
			}
		}
	}

	span.Periods, span.RunTimeMS = backend.SummarizePeriods(periods, t.now)
	return span
}

// readRow reads a job or run, and charges it to t. It returns nil if id is zero or the row is unavailable.
// It keeps reading up to twice the limits, so that the current span is normally completed after a limit is reached.
func readRow[Row interface{ Msgsize() int }](
	ctx context.Context, t *timelineReader, id job.ID, read func(context.Context, job.ID) (Row, error),
) (none Row) {
	isFarBeyondLimits := t.rows >= 2*maxTimelineRows || t.bytes >= 2*maxTimelineBytes
	if isFarBeyondLimits || id == 0 || t.err != nil {
		return none
	}

	row, err := read(ctx, id)
	if !t.check(err) {
		t.charge(0)
		return none
	}
	t.charge(row.Msgsize())
	return row
}
