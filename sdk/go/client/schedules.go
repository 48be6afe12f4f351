package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func schedulePath(name, verb string) string {
	path := "/v1/schedules/" + url.PathEscape(name)
	if verb != "" {
		path += "/" + verb
	}
	return path
}

// ScheduleOptions says which schedules to list. The zero value lists all.
type ScheduleOptions struct {
	// States are "active", "paused" and "ended".
	States []string
	// Prefix is how the name begins; Text occurs in name, description or type of job.
	Prefix, Text        string
	Types, Queues, Tags []string
	// Limit ends the list after so many schedules; zero lists all.
	Limit int
	// PageSize is how many are fetched at once; zero means 100.
	PageSize int
	// Linearizable makes the list contain everything that was acknowledged before
	// the call, at a cost; otherwise it may be a fraction of a second old.
	Linearizable bool
}

func (o *ScheduleOptions) query() url.Values {
	return listQuery(o.Linearizable, map[string]string{
		"state": strings.Join(o.States, ","), "prefix": o.Prefix, "text": o.Text,
		"type": strings.Join(o.Types, ","), "queue": strings.Join(o.Queues, ","), "tag": strings.Join(o.Tags, ","),
	})
}

// Schedules yields schedules by name, fetching page after page. It ends after the
// first error.
func (c *Client) Schedules(ctx context.Context, opts ScheduleOptions) iter.Seq2[*api.Schedule, error] {
	return paginate(opts.Limit, opts.PageSize, opts.query(), func(q url.Values) ([]*api.Schedule, string, error) {
		var l api.ScheduleList
		err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/schedules", query: q}, &l)
		return l.Schedules, l.NextCursor, err
	})
}

// Schedule returns a schedule as it is now.
func (c *Client) Schedule(ctx context.Context, name string) (*api.Schedule, error) {
	return requestAndDecodeNew[api.Schedule](ctx, c, request{method: http.MethodGet, path: schedulePath(name, "")})
}

// Precondition says of which revision a schedule must be to be changed. The zero value
// takes any.
type Precondition struct {
	// Revision is that of the schedule as it was read; zero means any.
	Revision uint64
	// Absent means that there must be none yet. Only PutSchedule knows it.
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

// CodePreconditionFailed is the code of the error when a Precondition does not hold.
const CodePreconditionFailed = "precondition_failed"

// PutSchedule makes a schedule or gives it another definition. A pause and the history
// stay. When the times change it starts counting from now on.
func (c *Client) PutSchedule(ctx context.Context, name string, d api.ScheduleDefinition, when Precondition) (*api.Schedule, error) {
	return c.PutScheduleBody(ctx, name, d, when)
}

// PutScheduleBody is PutSchedule with a body of any kind that encodes as the JSON of a
// definition, such as a json.RawMessage.
func (c *Client) PutScheduleBody(ctx context.Context, name string, body any, when Precondition) (*api.Schedule, error) {
	return requestAndDecodeNew[api.Schedule](ctx, c, request{method: http.MethodPut, path: schedulePath(name, ""), body: body, header: when.header(), idempotent: true})
}

// PatchSchedule changes some fields of a schedule: patch encodes as a JSON merge patch
// (RFC 7396) on a ScheduleDefinition.
func (c *Client) PatchSchedule(ctx context.Context, name string, patch any, when Precondition) (*api.Schedule, error) {
	return requestAndDecodeNew[api.Schedule](ctx, c, request{method: http.MethodPatch, path: schedulePath(name, ""), body: patch, header: when.header(), idempotent: true})
}

// DeleteSchedule removes a schedule with its history. Jobs that it made stay.
func (c *Client) DeleteSchedule(ctx context.Context, name string, when Precondition) error {
	return c.doAndDecode(ctx, request{method: http.MethodDelete, path: schedulePath(name, ""), header: when.header(), idempotent: true}, nil)
}

// RunSchedule makes a job of a schedule now, beside the planned ones, and returns it
// as recorded. The reason is kept in the history and may be empty.
func (c *Client) RunSchedule(ctx context.Context, name, reason string) (*job.Job, error) {
	j := newJobToDecodeInto()
	r := request{method: http.MethodPost, path: schedulePath(name, "run"), body: api.ReasonRequest{Reason: reason}, idempotent: true}
	if err := c.doAndDecode(ctx, r, j); err != nil {
		return nil, err
	}
	return j, nil
}

// PauseSchedule has nothing fire until the schedule is resumed or, unless it is zero,
// until a time. The reason is shown with the schedule and may be empty.
func (c *Client) PauseSchedule(ctx context.Context, name, reason string, until time.Time) (*api.Schedule, error) {
	return requestAndDecodeNew[api.Schedule](ctx, c, request{method: http.MethodPost, path: schedulePath(name, "pause"), body: api.PauseRequest{Reason: reason, Until: until}, idempotent: true})
}

// ResumeSchedule undoes PauseSchedule. What was planned meanwhile does not fire.
func (c *Client) ResumeSchedule(ctx context.Context, name string) (*api.Schedule, error) {
	return requestAndDecodeNew[api.Schedule](ctx, c, request{method: http.MethodPost, path: schedulePath(name, "resume"), idempotent: true})
}

// BackfillSchedule makes one job for each planned time of a range of the past, up to
// job.MaxBackfillJobs, all of them or none.
func (c *Client) BackfillSchedule(ctx context.Context, name string, b api.BackfillRequest) (*api.BackfillResult, error) {
	r := request{method: http.MethodPost, path: schedulePath(name, "backfill"), body: b, idempotent: true}
	return requestAndDecodeNew[api.BackfillResult](ctx, c, r)
}

// NextTicks returns up to n planned times of a schedule, from a moment on; zero means
// now, and an n of zero 10.
func (c *Client) NextTicks(ctx context.Context, name string, n int, from time.Time) (*api.NextTicks, error) {
	q := url.Values{}
	if n > 0 {
		q.Set("n", strconv.Itoa(n))
	}
	if !from.IsZero() {
		q.Set("from", job.TimeOf(from).String())
	}
	return requestAndDecodeNew[api.NextTicks](ctx, c, request{method: http.MethodGet, path: schedulePath(name, "next"), query: q})
}

// PreviewOptions says what to look at in a preview.
type PreviewOptions struct {
	// Name is what the schedule will be called: hashed expressions and jitter depend
	// on it.
	Name string
	// N is how many planned times; zero means 10. From is where they begin; zero means
	// now.
	N    int
	From time.Time
}

// PreviewSchedule says what a schedule would do, without saving it. It refuses what
// PutSchedule refuses.
func (c *Client) PreviewSchedule(ctx context.Context, d api.ScheduleDefinition, opts PreviewOptions) (*api.SchedulePreview, error) {
	body := api.SchedulePreviewRequest{ScheduleDefinition: d, Name: opts.Name, N: opts.N, From: opts.From}
	return c.PreviewScheduleBody(ctx, body)
}

// PreviewScheduleBody is PreviewSchedule with a body of any kind that encodes as JSON:
// a definition and the fields name, n and from.
func (c *Client) PreviewScheduleBody(ctx context.Context, body any) (*api.SchedulePreview, error) {
	r := request{method: http.MethodPost, path: "/v1/schedules/preview", body: body, idempotent: true}
	return requestAndDecodeNew[api.SchedulePreview](ctx, c, r)
}

// TickOptions says which entries of a history to list.
type TickOptions struct {
	// Limit ends the list after so many entries; zero lists all that are kept.
	Limit int
	// PageSize is how many are fetched at once; zero means 100.
	PageSize int
	// Linearizable makes the list contain everything that was acknowledged before
	// the call, at a cost; otherwise it may be a fraction of a second old.
	Linearizable bool
}

// Ticks yields the history of a schedule, newest first: what each tick did and why. It
// ends after the first error.
func (c *Client) Ticks(ctx context.Context, name string, opts TickOptions) iter.Seq2[*api.Tick, error] {
	return paginate(opts.Limit, opts.PageSize, listQuery(opts.Linearizable, nil), func(q url.Values) ([]*api.Tick, string, error) {
		var l api.TickList
		err := c.doAndDecode(ctx, request{method: http.MethodGet, path: schedulePath(name, "ticks"), query: q}, &l)
		return l.Ticks, l.NextCursor, err
	})
}
