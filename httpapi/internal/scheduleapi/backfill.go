package scheduleapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
)

const (
	// maxBackfillCreatedBytes is the maximum total size of the jobs or workflow runs that one
	// backfill creates. The size is measured after default values have been applied.
	maxBackfillCreatedBytes = 16 << 20
	// maxTicksCountedForError is the number at which tick counting stops. If a backfill range has
	// too many ticks, the error reports their number. This limit keeps the counting cheap.
	maxTicksCountedForError = 100_000
	// backfillSearchTimeout is the maximum time to spend finding the ticks of one backfill.
	backfillSearchTimeout = 2 * time.Second
)

func (h *Handler) backfillSchedule(x *rest.Exchange, body rest.Body[api.BackfillRequest]) (*api.BackfillResult, error) {
	req, err := h.readBackfillRequest(body.RawJSON)
	if err != nil {
		return nil, err
	}

	// Catch up so that the ticks are computed from the latest committed definition.
	if err := h.CatchUpOnce(x); err != nil {
		return nil, err
	}
	recorded, found, err := h.RecordedResult(x, 0)
	if err != nil {
		return nil, err
	}
	if found {
		return h.recordedBackfill(x, &recorded)
	}

	row, err := h.Machine.Schedule(x.Key())
	if err != nil {
		return nil, err
	}
	rule, err := compileCronRule(row)
	if err != nil {
		return nil, err
	}
	trigger, err := h.newRunScheduleCommand(x, row, req.reason)
	if err != nil {
		return nil, err
	}

	maxTicks := h.maxBackfillTicks(row, trigger.RunSpec)
	times, err := ticksBetween(x.Context(), rule, req.from, req.to, maxTicks, backfillSearchTimeout)
	if err != nil {
		return nil, err
	}

	resp := api.BackfillResult{Count: len(times), Jobs: []job.ID{}, Workflow: row.Workflow, DryRun: req.dryRun}
	if len(times) > 0 {
		resp.First, resp.Last = times[0], times[len(times)-1]
	}
	if !req.dryRun && len(times) > 0 {
		trigger.BackfillTimes = times
		if len(times) > 1 {
			if err := h.admitBackfill(row, trigger); err != nil {
				return nil, err
			}
		}
		res, err := h.Propose(x, trigger)
		if err != nil {
			return nil, explainDuplicate(err, row)
		}
		resp.Jobs = res.Jobs
	}
	return &resp, nil
}

// maxBackfillTicks returns how many jobs or runs one backfill may create. run is nil if the schedule creates jobs.
func (h *Handler) maxBackfillTicks(row *model.Schedule, run *model.RunSpec) int {
	size := row.Template.Msgsize()
	if run != nil {
		size = run.Msgsize()
	} else if defaults := h.Machine.TypeDefaults(row.Namespace, row.Template.Type); defaults != nil {
		size += (*jobcodec.Defaults)(defaults).Msgsize()
	}
	return min(job.MaxBackfillJobs, max(1, maxBackfillCreatedBytes/size))
}

// backfilledTick returns the planned time of the tick that created a job or run. For a run, it also
// returns the name of the workflow.
func (h *Handler) backfilledTick(ctx context.Context, id job.ID) (tick job.Time, workflow string, err error) {
	j, err := h.Machine.Job(ctx, id)
	if err == nil {
		return j.Tick, "", nil
	}
	if !errors.Is(err, job.ErrJobNotFound) {
		return 0, "", err
	}
	run, err := h.Machine.WorkflowRun(ctx, id)
	if err != nil {
		return 0, "", err
	}
	return run.Tick, run.Workflow, nil
}

type backfillRequest struct {
	from, to job.Time
	reason   string
	dryRun   bool
}

func (h *Handler) readBackfillRequest(body rest.RawJSON) (*backfillRequest, error) {
	now := h.Machine.Now()
	req := &backfillRequest{to: now}
	err := body.Decode(rest.Fields{
		rest.ValueField("from", &req.from, decodeBound),
		rest.FuncField("to", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			req.to = decodeBound(d, p, value)
			if req.to > now {
				d.AddErrorf("invalid_value", p, "must not be in the future; future ticks fire automatically")
			}
		}),
		rest.ReasonField(&req.reason),
		rest.BoolField("dry_run", &req.dryRun),
	})

	switch {
	case err != nil:
		return nil, err
	case req.from == 0:
		return nil, rest.InvalidField("missing_field", "/from", "is required; specify the start of the time range")
	case req.from >= req.to:
		return nil, rest.InvalidField("invalid_value", "/from", `must be earlier than "to", which is `+req.to.String())
	}
	return req, nil
}

// ticksBetween returns the planned times in the range [from, to). It returns an error in these
// cases:
//   - The range contains more than maxTicks planned times.
//   - The search takes longer than the given timeout.
//   - ctx is cancelled.
func ticksBetween(ctx context.Context, rule *cron.Rule, from, to job.Time, maxTicks int, timeout time.Duration) ([]job.Time, error) {
	var times []job.Time
	found := 0
	var firstExcess job.Time // the first tick beyond maxTicks
	countIsLowerBound := false
	start := time.Now()

	for tick := due.NextTick(rule, from-1); tick != 0 && tick < to; tick = due.NextTick(rule, tick) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		timedOut := found > 0 && time.Since(start) >= timeout
		if timedOut && firstExcess == 0 {
			cause := job.Errorf(job.Invalid, "range_too_expensive", "finding the planned times in this range takes longer than %s", timeout).
				WithHint("split the range at %q or earlier, or simplify the schedule's expressions and exclusions", tick)
			return nil, rest.WithStatus(http.StatusUnprocessableEntity, cause)
		}

		// Once the range is known to have too many ticks, the loop goes on only to count them for the error message.
		countIsLowerBound = timedOut || found == maxTicksCountedForError
		if countIsLowerBound {
			break
		}
		switch {
		case found < maxTicks:
			times = append(times, tick)
		case found == maxTicks:
			firstExcess = tick
		}
		found++
	}
	if firstExcess == 0 {
		return times, nil
	}

	count := strconv.Itoa(found)
	if countIsLowerBound {
		count = "more than " + count
	}
	cause := job.Errorf(job.Invalid, "too_many_ticks",
		"this range has %s planned times, but one backfill of this schedule can create at most %d jobs", count, maxTicks).
		WithHint("split the range: set \"to\" to %q to cover %d planned times, then start the next backfill from that time",
			firstExcess, maxTicks)
	return nil, rest.WithStatus(http.StatusUnprocessableEntity, cause)
}

// recordedBackfill returns the result of an earlier try of the request. Computing the ticks again could
// give a different result, because the range ends at the current time by default.
func (h *Handler) recordedBackfill(x *rest.Exchange, res *command.Result) (*api.BackfillResult, error) {
	x.SetReplayedHeader()
	resp := &api.BackfillResult{Count: len(res.Jobs), Jobs: res.Jobs}
	for _, id := range res.Jobs {
		tick, workflow, err := h.backfilledTick(x.Context(), id)
		if job.KindOf(err) == job.NotFound {
			continue // the job or run has been deleted
		}
		if err != nil {
			return nil, err
		}
		resp.First = cmp.Or(resp.First, tick)
		resp.Last = tick
		resp.Workflow = workflow
	}
	return resp, res.Error()
}
