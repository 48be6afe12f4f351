package client

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/internal/unused"
)

func schedulePath(name string) string { return "/v1/schedules/" + url.PathEscape(name) }

// ScheduleOptions holds the filters and paging options for [SchedulesService.List]. The zero value lists
// all schedules.
type ScheduleOptions struct {
	// States selects schedules in any of these states: "active", "paused", "ended" or "failing".
	States []string
	// Names selects schedules by name, and Hosts by the host that they are tied to.
	Names, Hosts []string
	// Prefix selects schedules whose names start with this string. Text selects schedules that
	// contain this string in their name, description, command, host, job type or workflow.
	Prefix, Text        string
	Types, Queues, Tags []string
	// Limit is the maximum number of schedules to return. Zero means no limit.
	Limit int
	// PageSize is the number of schedules to fetch per request. The default is 100.
	PageSize int
	// Linearizable makes the call fail instead of returning data that may be stale.
	Linearizable bool
}

func (o *ScheduleOptions) query() url.Values {
	return params{
		"state":       o.States,
		"name":        o.Names,
		"host":        o.Hosts,
		"prefix":      o.Prefix,
		"text":        o.Text,
		"type":        o.Types,
		"queue":       o.Queues,
		"tag":         o.Tags,
		"consistency": consistency(o.Linearizable),
	}.encode()
}

// List returns an iterator over the matching schedules, sorted by name. It fetches pages as
// needed and stops after yielding an error.
func (s *SchedulesService) List(ctx context.Context, opts ScheduleOptions) iter.Seq2[*api.Schedule, error] {
	r := get("/v1/schedules", opts.query())
	return paginate(ctx, s.client, r, opts.Limit, opts.PageSize, func(l *api.ScheduleList) ([]*api.Schedule, string) {
		return l.Schedules, l.NextCursor
	})
}

// Timeline returns an iterator over the matching schedules' ticks and results, for the last 24
// hours and the next 3, in slots of 10 minutes. It stops after yielding an error.
func (s *SchedulesService) Timeline(ctx context.Context, opts ScheduleOptions) iter.Seq2[*api.TimelineRow, error] {
	r := get("/v1/schedule-timeline", opts.query())
	return paginate(ctx, s.client, r, opts.Limit, opts.PageSize, func(t *api.ScheduleTimeline) ([]*api.TimelineRow, string) {
		return t.Schedules, t.NextCursor
	})
}

// Get returns the schedule with the given name.
func (s *SchedulesService) Get(ctx context.Context, name string) (*api.Schedule, error) {
	return fetch[api.Schedule](ctx, s.client, get(schedulePath(name), nil))
}

// Precondition makes a write conditional on the current state of the resource, for optimistic
// concurrency control. If the condition is not met, the error's code is [CodePreconditionFailed].
// The zero value makes the write unconditional.
type Precondition struct {
	// Revision, if nonzero, requires the resource to still be at this revision.
	Revision uint64
	// Absent requires that the resource does not exist yet. Use it with methods that can create a
	// resource, such as [SchedulesService.Put].
	Absent bool
}

func (p Precondition) header() http.Header {
	h := http.Header{}
	if p.Revision != 0 {
		h.Set("If-Match", `"`+strconv.FormatUint(p.Revision, 10)+`"`)
	}
	if p.Absent {
		h.Set("If-None-Match", "*")
	}
	return h
}

// CodePreconditionFailed is the error code returned when a [Precondition] is not met.
const CodePreconditionFailed = "precondition_failed"

// Put creates a schedule or replaces its definition. An existing schedule keeps its
// history, and a paused schedule remains paused. If the new definition changes when the schedule
// fires, the change applies only from now on.
func (s *SchedulesService) Put(ctx context.Context, name string, d api.ScheduleDefinition, when Precondition) (*api.Schedule, error) {
	unused.CheckRetry(d.Template.Retry)
	return s.PutBody(ctx, name, d, when)
}

// PutBody is like [SchedulesService.Put] but accepts any value that encodes to a JSON
// schedule definition, such as a json.RawMessage.
func (s *SchedulesService) PutBody(ctx context.Context, name string, body any, when Precondition) (*api.Schedule, error) {
	return fetch[api.Schedule](ctx, s.client, put(schedulePath(name), body).onlyIf(when))
}

// Patch updates some fields of a schedule. patch must encode to a JSON merge patch (RFC
// 7396) for an [api.ScheduleDefinition]. An object in the patch is merged with the old one, unless
// replace lists its field, such as "input" or "template.payload".
func (s *SchedulesService) Patch(ctx context.Context, name string, patch any, when Precondition, replace ...string) (*api.Schedule, error) {
	r := write(http.MethodPatch, schedulePath(name), patch).with(params{"replace": replace}).onlyIf(when)
	return fetch[api.Schedule](ctx, s.client, r)
}

// Delete deletes a schedule and its history. It does not delete the jobs that the schedule
// created.
func (s *SchedulesService) Delete(ctx context.Context, name string, when Precondition) error {
	return s.client.do(ctx, del(schedulePath(name)).onlyIf(when), nil)
}

// JobOrRun is the result of [SchedulesService.Run]. Exactly one field is set.
type JobOrRun struct {
	Job *job.Job
	Run *api.Run
}

// UnmarshalJSON decodes a job or a run. Only a run has a workflow field.
func (x *JobOrRun) UnmarshalJSON(data []byte) error {
	var kind struct {
		Workflow string `json:"workflow"`
	}
	if err := json.Unmarshal(data, &kind); err != nil {
		return err
	}

	if kind.Workflow != "" {
		*x = JobOrRun{Run: new(api.Run)}
		return json.Unmarshal(data, x.Run)
	}
	*x = JobOrRun{Job: newJobToDecodeInto()}
	return json.Unmarshal(data, x.Job)
}

// Run immediately submits a schedule's job or starts its workflow, and returns the new job
// or run. The schedule's regular ticks are not affected. The optional reason is recorded in the
// schedule's history.
func (s *SchedulesService) Run(ctx context.Context, name, reason string) (JobOrRun, error) {
	var started JobOrRun
	r := post(schedulePath(name)+"/run", api.ReasonRequest{Reason: reason})
	if err := s.client.do(ctx, r, &started); err != nil {
		return JobOrRun{}, err
	}
	return started, nil
}

// Pause prevents a schedule from firing until it is resumed. If until is nonzero, the
// schedule resumes automatically at that time. The optional reason is shown with the schedule.
func (s *SchedulesService) Pause(ctx context.Context, name, reason string, until time.Time) (*api.Schedule, error) {
	return fetch[api.Schedule](ctx, s.client, post(schedulePath(name)+"/pause", api.PauseRequest{Reason: reason, Until: until}))
}

// Resume ends all of a schedule's pauses. Ticks that were due during the pause do not fire.
func (s *SchedulesService) Resume(ctx context.Context, name string) (*api.Schedule, error) {
	return fetch[api.Schedule](ctx, s.client, post(schedulePath(name)+"/resume", nil))
}

// MaintenanceOptions holds the options for [SchedulesService.PauseMany] and [SchedulesService.ResumeMany].
type MaintenanceOptions struct {
	// Filter selects the schedules. Its Limit and PageSize must be zero. The write is always linearizable.
	Filter ScheduleOptions
	// All must be set to select all schedules with an empty filter.
	All bool
	// Window is the optional name of the maintenance window. It suffices for resuming.
	Window string
	// DryRun returns the matching schedules without changing them.
	DryRun bool
}

func (s *SchedulesService) changeWindow(
	ctx context.Context, path string, opts MaintenanceOptions, body any,
) (*api.MaintenanceResult, error) {
	if opts.Filter.Limit != 0 || opts.Filter.PageSize != 0 {
		return nil, errors.New("a maintenance window covers every matching schedule; remove Limit and PageSize from the filter")
	}

	opts.Filter.Linearizable = false
	r := post(path, body)
	r.query = params{"all": opts.All, "window": opts.Window, "dry_run": opts.DryRun}.addTo(opts.Filter.query())
	return fetch[api.MaintenanceResult](ctx, s.client, r)
}

// PauseMany atomically starts a maintenance window for the matching schedules. Their existing pauses
// are unchanged. If until is nonzero, the window ends automatically at that time.
func (s *SchedulesService) PauseMany(
	ctx context.Context, opts MaintenanceOptions, reason string, until time.Time,
) (*api.MaintenanceResult, error) {
	return s.changeWindow(ctx, "/v1/schedules/pause", opts, api.PauseRequest{Reason: reason, Until: until})
}

// ResumeMany ends one maintenance window, identified by its name or by the filter that started it.
// Schedules that have other pauses stay paused.
func (s *SchedulesService) ResumeMany(ctx context.Context, opts MaintenanceOptions) (*api.MaintenanceResult, error) {
	return s.changeWindow(ctx, "/v1/schedules/resume", opts, nil)
}

// Backfill creates a job or run for each tick of a schedule in a past time range. One call
// can create at most [job.MaxBackfillJobs] jobs or runs. The call is atomic: it creates all of them
// or none.
func (s *SchedulesService) Backfill(ctx context.Context, name string, b api.BackfillRequest) (*api.BackfillResult, error) {
	r := post(schedulePath(name)+"/backfill", b)
	return fetch[api.BackfillResult](ctx, s.client, r)
}

// NextTicks returns up to n upcoming ticks of a schedule, starting at the time "from". If n is
// zero, it defaults to 10. If "from" is zero, it defaults to the current time.
func (s *SchedulesService) NextTicks(ctx context.Context, name string, n int, from time.Time) (*api.NextTicks, error) {
	q := params{"n": n, "from": from}.encode()
	return fetch[api.NextTicks](ctx, s.client, get(schedulePath(name)+"/next", q))
}

// PreviewOptions holds the options for [SchedulesService.Preview].
type PreviewOptions struct {
	// Name is the name that the schedule will have. The name affects the tick times, because it
	// determines the jitter and the values of hashed (H) cron fields.
	Name string
	// N is the number of ticks to return, which defaults to 10. From is the time to start at, which
	// defaults to the current time.
	N    int
	From time.Time
}

// Preview summarizes a schedule definition and lists its upcoming ticks. The definition is
// not saved, but it is validated in the same way as in [SchedulesService.Put].
func (s *SchedulesService) Preview(ctx context.Context, d api.ScheduleDefinition, opts PreviewOptions) (*api.SchedulePreview, error) {
	body := api.SchedulePreviewRequest{ScheduleDefinition: d, Name: opts.Name, N: opts.N, From: opts.From}
	return s.PreviewBody(ctx, body)
}

// PreviewBody is like [SchedulesService.Preview] but accepts any value that encodes to a JSON
// schedule definition. The object may also have the fields "name", "n" and "from".
func (s *SchedulesService) PreviewBody(ctx context.Context, body any) (*api.SchedulePreview, error) {
	r := post("/v1/schedules/preview", body)
	return fetch[api.SchedulePreview](ctx, s.client, r)
}

// TickOptions holds the paging options for [SchedulesService.Ticks].
type TickOptions struct {
	// Limit is the maximum number of ticks to return. Zero returns all retained ticks.
	Limit int
	// PageSize is the number of ticks to fetch per request. The default is 100.
	PageSize int
	// Linearizable makes the call fail instead of returning data that may be stale.
	Linearizable bool
}

// Ticks returns an iterator over the history of a schedule, newest first. Each entry describes what
// the cluster did for one tick, and why. The iterator stops after yielding an error.
func (s *SchedulesService) Ticks(ctx context.Context, name string, opts TickOptions) iter.Seq2[*api.Tick, error] {
	r := get(schedulePath(name)+"/ticks", params{"consistency": consistency(opts.Linearizable)}.encode())
	return paginate(ctx, s.client, r, opts.Limit, opts.PageSize, func(l *api.TickList) ([]*api.Tick, string) {
		return l.Ticks, l.NextCursor
	})
}
