package httpapi

import (
	"context"
	"errors"
	"math"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/wire"
)

// outputHub provides live logs and output from the agents that run jobs.
type outputHub interface {
	// FollowLog subscribes to the live log lines and progress of a job.
	FollowLog(id job.ID) *agentconn.LogFollower
	// Output calls each for every output chunk of an attempt whose agent is connected to node, until
	// the attempt ends. It returns the error from each, or the reason why no more output is available.
	Output(ctx context.Context, node string, opts agentconn.OutputOptions, each func(c *wire.Chunk) error) error
}

// outputHandler serves the logs, events, live output and stored results of jobs.
type outputHandler struct {
	backend *Backend
	machine *fsm.Machine
	hub     outputHub
}

func (h *outputHandler) logRoutes() []route {
	follow := param{name: "follow", kind: "boolean", doc: "Go on until the job ends. By default only as text/event-stream."}
	resume := param{name: "Last-Event-ID", in: "header", kind: "string", doc: "Where a stream of server-sent events goes on."}
	return []route{
		h.jobStreamRoute(),
		{
			method: http.MethodGet, path: "/v1/jobs/{id}/logs", operationID: "getJobLogs", tag: "jobs", permission: access.View,
			summary: "Read or follow what a job logs",
			doc:     "Lines are shown live and kept, up to a bound for each attempt. Followed, the stream goes on through all attempts to come until the job ends.",
			params: slices.Concat([]param{
				{name: "attempt", kind: "integer", doc: "Which attempt; the newest by default."},
				{name: "tail", kind: "integer", doc: "Begin so many lines before the end."},
				{name: "after", kind: "integer", doc: "Begin after the line with this number."},
				{name: "before", kind: "integer", doc: "End before the line with this number: with tail, the way to read backwards."},
				{name: "limit", kind: "integer", defaultValue: 1000, doc: "The maximum number of lines, 1 to 10000. A JSON page also ends after about 1 MiB of text; continue with next_after."},
				follow, resume,
			}, consistencyParams()),
			responses: []responseSpec{{
				status: http.StatusOK, doc: "The lines.", body: reflect.TypeFor[api.JobLog](),
				media: map[string]string{
					mediaSSE:    "Events: log (data = a line), cut before the line after a gap, progress, and last end (data = job and state).",
					mediaNDJSON: "One line of the log on each line; the one after a gap has cut and cut_bytes.",
					mediaText:   "Time, level and text on each line; a gap is a line that begins with …, and … at the end means that the text goes on in the next line.",
				},
			}},
			errorStatuses: []int{http.StatusNotFound},
			curl:          `-N -H 'Accept: text/plain' "$ORRERY/v1/jobs/42/logs?follow=true"`,
			handle:        h.getLogs,
		},
		{
			method: http.MethodGet, path: "/v1/jobs/{id}/events", operationID: "getJobEvents", tag: "jobs", permission: access.View,
			summary: "Read or follow what happens to a job",
			params:  slices.Concat([]param{follow, resume}, consistencyParams()),
			responses: []responseSpec{{
				status: http.StatusOK, doc: "The events.", body: reflect.TypeFor[api.JobEvents](),
				media: map[string]string{
					mediaSSE:    "One server-sent event each, and last end (data = job and state).",
					mediaNDJSON: "One event on each line.",
				},
			}},
			errorStatuses: []int{http.StatusNotFound},
			curl:          `$ORRERY/v1/jobs/42/events`,
			handle:        h.getJobEvents,
		},
	}
}

// endEvent is the last event of a stream that follows a job.
type endEvent struct {
	Job   job.ID    `json:"job"`
	State job.State `json:"state"`
}

// maxLogLines bounds the lines of one answer.
const maxLogLines = 10_000

// logRequest is which lines are asked for.
type logRequest struct {
	id      job.ID
	attempt int
	after   int64
	before  int64
	tail    int
	limit   int
	// singleAttempt means that the attempts after it are not followed.
	singleAttempt bool
}

func (h *outputHandler) getLogs(w *response, r *http.Request, q *query) error {
	id, err := pathJobID(r)
	if err != nil {
		return err
	}
	format, err := negotiate(r, mediaJSON, mediaSSE, mediaNDJSON, mediaText)
	if err != nil {
		return err
	}
	req := logRequest{
		id:      id,
		attempt: int(q.integer("attempt", 0, 1, math.MaxInt32)),
		after:   q.integer("after", 0, 0, math.MaxInt64),
		before:  q.integer("before", 0, 1, math.MaxInt64),
		tail:    int(q.integer("tail", 0, 1, maxLogLines)),
		limit:   int(q.integer("limit", 1000, 1, maxLogLines)),
	}
	req.singleAttempt = req.attempt != 0
	follow := q.boolean("follow", format == mediaSSE)
	if follow && format == mediaJSON {
		q.fail("invalid_value", "follow", "needs Accept: %s, %s or %s", mediaSSE, mediaNDJSON, mediaText)
	}
	if _, ok := q.values["limit"]; ok && follow {
		q.fail("invalid_value", "limit", "is for pages; a stream that is followed has none")
	}
	if req.before > 0 && follow {
		q.fail("invalid_value", "before", "is for pages; a stream that is followed has no end")
	}
	if text := r.Header.Get("Last-Event-ID"); text != "" {
		text, err := h.backend.cutRestoreSuffix(text)
		if err != nil {
			return err
		}
		attempt, after, err := parseLineID(text)
		if err != nil {
			return err
		}
		if req.singleAttempt && attempt != req.attempt {
			return errInvalidHeader("Last-Event-ID", "is of another attempt than the one asked for")
		}
		req.attempt, req.after, req.tail = attempt, after, 0
	}
	if err := q.err(); err != nil {
		return err
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	j, err := h.backend.findJob(r.Context(), w, id)
	if err != nil {
		return wrapJobNotFound(id, err)
	}
	if req.attempt > j.Attempt() {
		return job.Errorf(job.NotFound, "attempt_not_found", "job %d has no attempt %d; it had %d", id, req.attempt, j.Attempt())
	}
	if follow {
		return h.followLog(w, r, format, req)
	}
	if format != mediaJSON {
		return h.streamLog(w, r, format, jobSkeleton(j), req)
	}
	page, err := h.logPage(r.Context(), j, req, maxPageBytes)
	if err != nil {
		return err
	}
	return w.writeJSON(http.StatusOK, page)
}

// streamLog sends up to req.limit stored lines, reading one small page at a time.
func (h *outputHandler) streamLog(w *response, r *http.Request, format string, j *job.Job, req logRequest) error {
	ctx, stop, err := w.openStream(r, streamMemory)
	if err != nil {
		return err
	}
	defer stop()
	page, err := h.logPage(ctx, j, req, streamPageBytes)
	if err != nil {
		return err
	}
	s := newStream(w, r, format)
	if s == nil {
		return nil
	}
	h.backend.endOnRestore(s)
	for {
		for _, l := range page.Lines {
			if err := (logStream{s}).line(l); err != nil {
				s.fail(ctx, err)
				return nil
			}
		}
		req.after, req.tail, req.limit = page.NextAfter, 0, req.limit-len(page.Lines)
		if req.after == 0 || req.limit == 0 {
			break
		}
		if page, err = h.logPage(ctx, j, req, streamPageBytes); err != nil {
			s.fail(ctx, err)
			panic(http.ErrAbortHandler) // shows the client that the response is incomplete
		}
	}
	if format == mediaSSE {
		if err := s.event("", "end", endEvent{j.ID, j.State}); err != nil {
			return err
		}
	}
	if err := s.flush(); err != nil {
		s.fail(ctx, err)
	}
	return nil
}

// lineID is the id of a line in a stream: "attempt.seq".
func lineID(l api.LogLine) string {
	return strconv.Itoa(l.Attempt) + "." + strconv.FormatInt(l.Seq, 10)
}

func parseLineID(text string) (attempt int, seq int64, err error) {
	before, after, _ := strings.Cut(text, ".")
	attempt, err1 := strconv.Atoi(before)
	seq, err2 := strconv.ParseInt(after, 10, 64)
	if err1 != nil || err2 != nil || attempt < 0 || seq < 0 {
		return 0, 0, errInvalidHeader("Last-Event-ID", "is not an id of this stream, such as 1.42")
	}
	return attempt, seq, nil
}

// getJobEvents answers with what happened to a job, and goes on until it ends when
// asked to.
func (h *outputHandler) getJobEvents(w *response, r *http.Request, q *query) error {
	id, err := pathJobID(r)
	if err != nil {
		return err
	}
	format, err := negotiate(r, mediaJSON, mediaSSE, mediaNDJSON)
	if err != nil {
		return err
	}
	follow := q.boolean("follow", format == mediaSSE)
	if follow && format == mediaJSON {
		q.fail("invalid_value", "follow", "needs Accept: %s or %s", mediaSSE, mediaNDJSON)
	}
	if err := q.err(); err != nil {
		return err
	}
	var last job.EventID
	if text := r.Header.Get("Last-Event-ID"); text != "" {
		if last, err = job.ParseEventID(text); err != nil {
			return errInvalidHeader("Last-Event-ID", err.Error())
		}
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	if _, err := h.backend.findJob(r.Context(), w, id); err != nil {
		return wrapJobNotFound(id, err)
	}
	if last != (job.EventID{}) {
		if err := h.machine.CheckCursor(last); err != nil {
			return err
		}
	}
	events, err := h.machine.JobEvents(r.Context(), id)
	if err != nil {
		return wrapJobNotFound(id, err)
	}
	if format == mediaJSON {
		return w.writeJSON(http.StatusOK, &api.JobEvents{Events: append([]job.Event{}, events...)})
	}
	ctx, stop, err := w.openStream(r, streamMemory)
	if err != nil {
		return err
	}
	defer stop()
	s := newStream(w, r, format)
	if s == nil {
		return nil
	}
	h.backend.endOnRestore(s)
	s.sendRetryHint()
	if err := h.streamJobEvents(ctx, s, id, last, follow); err != nil {
		s.fail(ctx, err)
	}
	return nil
}

func (h *outputHandler) streamJobEvents(ctx context.Context, s *stream, id job.ID, last job.EventID, follow bool) error {
	watch := h.backend.watch(id, false)
	defer watch.close()
	alive := newKeepAliveTicker()
	defer alive.Stop()
	for {
		// The state is looked at first: events of what comes after it are at worst
		// sent before it is shown.
		j, err := h.machine.Job(ctx, id)
		if errors.Is(err, job.ErrJobNotFound) {
			return s.flush() // deleted meanwhile
		}
		if err != nil {
			return err
		}
		events, err := h.machine.JobEvents(ctx, id)
		if err != nil && !errors.Is(err, job.ErrJobNotFound) {
			return err
		}
		for i := range events {
			e := &events[i]
			if !last.Less(e.ID) {
				continue
			}
			last = e.ID
			if err := s.event(e.ID.String(), e.Type.String(), e); err != nil {
				return err
			}
		}
		if j.State.Terminal() || !follow {
			if s.format == mediaSSE {
				if err := s.event("", "end", endEvent{id, j.State}); err != nil {
					return err
				}
			}
			return s.flush()
		}
		if err := s.flush(); err != nil {
			return err
		}
		if more, err := waitWithKeepAlive(ctx, s, watch.wake, alive.C, last.String()); !more || err != nil {
			return err
		}
	}
}

// streamPageBytes is how much log text a stream reads at a time.
const streamPageBytes = 128 << 10

// logPage reads stored lines of one attempt. The page ends early once their text exceeds maxBytes as JSON.
func (h *outputHandler) logPage(ctx context.Context, j *job.Job, req logRequest, maxBytes int) (*api.JobLog, error) {
	page := &api.JobLog{Job: j.ID, Attempt: req.attempt, State: j.State, Lines: []api.LogLine{}}
	if page.Attempt == 0 {
		page.Attempt = j.Attempt()
	}
	if page.Attempt == 0 {
		return page, nil
	}
	rows, err := h.machine.JobLog(ctx, j.ID, fsm.LogQuery{
		Attempt: page.Attempt, After: req.after, Before: req.before, Tail: req.tail, Limit: req.limit + 1, MaxBytes: maxBytes,
	})
	if err != nil {
		return nil, err
	}
	n := 0
	for size := 0; n < min(len(rows), req.limit) && size <= maxBytes; n++ {
		size += jsonStringSize(rows[n].Text)
	}
	if n < len(rows) {
		rows, page.NextAfter = rows[:n], rows[n-1].Seq
	}
	for i := range rows {
		row := &rows[i]
		l := api.LogLine{Attempt: row.Attempt, Fence: row.Fence, LogLine: row.LogLine}
		switch gap := l.GapBefore(); {
		case gap == nil:
		case page.Cut == nil:
			page.Cut = gap
		default:
			page.Cut.Lines += gap.Lines
			page.Cut.Bytes += gap.Bytes
		}
		page.Lines = append(page.Lines, l)
	}
	return page, nil
}

// routes returns the routes of this package, which are part of the jobs resource.
func (h *outputHandler) routes() []route { return append(h.logRoutes(), h.blobRoutes()...) }
