package outputapi

import (
	"context"
	"math"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// Hub provides live logs and output from the agents that run jobs.
type Hub interface {
	// SubscribeLog subscribes to the live log lines and progress of a job.
	SubscribeLog(id job.ID) *agentconn.LogSubscriber
	// StreamOutput calls the callback for every output chunk of an attempt, until the attempt
	// finishes. The attempt's agent must be connected to the given node. If the callback fails,
	// StreamOutput returns the callback's error. Any other error explains why the remaining output
	// is unavailable.
	StreamOutput(ctx context.Context, node string, opts agentconn.OutputOptions, each func(c *wire.Chunk) error) error
}

// Handler serves the logs, events, live output and stored results of jobs.
type Handler struct {
	*backend.Backend
	Hub Hub
}

func (h *Handler) logRoutes() []rest.Route {
	follow := rest.Param{Name: "follow", Kind: "boolean", Doc: "Keep the stream open until the job finishes. Defaults to true for text/event-stream and to false otherwise."}
	resume := rest.Param{Name: "Last-Event-ID", In: "header", Kind: "string", Doc: "Resume a stream after the event with this ID."}
	return []rest.Route{
		h.jobStreamRoute(),
		{
			Pattern: "GET /v1/jobs/{id}/logs", OperationID: "getJobLogs", Permission: access.View,
			Summary: "Get or stream a job's log",
			Description: "Log lines are streamed live and stored up to a limit for each attempt. " +
				"With follow=true, the stream continues through later attempts until the job finishes. Set the attempt parameter to follow a single attempt.",
			Params: []rest.Param{
				{Name: "attempt", Kind: "integer", Doc: "The attempt number. Defaults to the latest attempt."},
				{Name: "tail", Kind: "integer", Doc: "Start this many lines before the end, from 1 to 10000."},
				{Name: "after", Kind: "integer", Doc: "Start after the line with this sequence number."},
				{Name: "before", Kind: "integer", Doc: "Stop before the line with this sequence number. Combine it with the tail parameter to page backward."},
				{Name: "limit", Kind: "integer", DefaultValue: 1000, Doc: "The maximum number of lines, 1 to 10000. A JSON page also ends after about 1 MiB of text. To get the next page, pass the response's next_after value as the after parameter."},
				follow,
				resume,
			},
			SuccessResponses: []rest.ResponseSpec{{
				Status: http.StatusOK, Doc: "The log lines.", JSONBodyType: reflect.TypeFor[api.JobLog](),
				DocsByMediaType: map[string]string{
					rest.MediaSSE:    "Server-sent events of four types: `log` for each line, `gap` where lines were dropped, `progress` for progress reports, and a final `end` with the job's ID and state.",
					rest.MediaNDJSON: "One JSON object per log line. If lines were dropped, the next object has the fields dropped_lines and dropped_bytes.",
					rest.MediaText:   "The time, level and text of each log line. A line that starts with … marks a gap. A line that ends with … continues on the next line.",
				},
			}},
			CurlExample: `-N -H 'Accept: text/plain' "$ORRERY/v1/jobs/42/logs?follow=true"`,
			Handler:     rest.Raw(h.getLogs),
		},
		{
			Pattern: "GET /v1/jobs/{id}/events", OperationID: "getJobEvents", Permission: access.View,
			Summary: "List or stream a job's events",
			Params: []rest.Param{
				follow,
				resume,
			},
			SuccessResponses: []rest.ResponseSpec{{
				Status: http.StatusOK, Doc: "The events.", JSONBodyType: reflect.TypeFor[api.JobEvents](),
				DocsByMediaType: map[string]string{
					rest.MediaSSE:    "One server-sent event for each event in the job's history, and a final end event with the job's ID and state.",
					rest.MediaNDJSON: "One event per line.",
				},
			}},
			CurlExample: `$ORRERY/v1/jobs/42/events`,
			Handler:     rest.Raw(h.getJobEvents),
		},
	}
}

// jobEndEvent is the last event of a stream that follows a job.
type jobEndEvent struct {
	Job   job.ID    `json:"job"`
	State job.State `json:"state"`
}

// maxLogLinesPerResponse limits the number of lines in one response.
const maxLogLinesPerResponse = 10_000

// logRequest selects the log lines to return.
type logRequest struct {
	jobID         job.ID
	attempt       int
	afterSeq      int64
	beforeSeq     int64
	tailLineCount int
	maxLines      int
	// singleAttempt restricts the request to one attempt. Without it, a stream that follows the log
	// continues with the job's later attempts.
	singleAttempt bool
}

func (h *Handler) getLogs(x *rest.Exchange) error {
	format, err := x.Negotiate(rest.MediaJSON, rest.MediaSSE, rest.MediaNDJSON, rest.MediaText)
	if err != nil {
		return err
	}
	req := logRequest{
		jobID:         x.ID,
		attempt:       int(x.Query.Integer("attempt", 0, 1, math.MaxInt32)),
		afterSeq:      x.Query.Integer("after", 0, 0, math.MaxInt64),
		beforeSeq:     x.Query.Integer("before", 0, 1, math.MaxInt64),
		tailLineCount: int(x.Query.Integer("tail", 0, 1, maxLogLinesPerResponse)),
		maxLines:      int(x.Query.Integer("limit", 1000, 1, maxLogLinesPerResponse)),
	}
	req.singleAttempt = req.attempt != 0
	follow := x.Query.Boolean("follow", format == rest.MediaSSE)
	if follow && format == rest.MediaJSON {
		x.Query.AddErrorf("invalid_value", "follow", "requires Accept: %s, %s or %s", rest.MediaSSE, rest.MediaNDJSON, rest.MediaText)
	}
	if _, ok := x.Query.Values["limit"]; ok && follow {
		x.Query.AddErrorf("invalid_value", "limit", "cannot be combined with follow")
	}
	if req.beforeSeq > 0 && follow {
		x.Query.AddErrorf("invalid_value", "before", "cannot be combined with follow")
	}
	if text := x.Request.Header.Get("Last-Event-ID"); text != "" {
		text, err := h.CutRestoreIndexSuffix(text)
		if err != nil {
			return err
		}
		attempt, after, err := parseLogLineEventID(text)
		if err != nil {
			return err
		}
		if req.singleAttempt && attempt != req.attempt {
			return rest.InvalidHeader("Last-Event-ID", "belongs to a different attempt than the one in the \"attempt\" query parameter; omit the header or the parameter")
		}
		req.attempt, req.afterSeq, req.tailLineCount = attempt, after, 0
	}
	if err := x.Query.Err(); err != nil {
		return err
	}
	j, err := h.FindJob(x, x.ID)
	if err != nil {
		return err
	}
	if j.Trimmed && !follow { // a client that follows the log still needs the job's final state
		return errJobTrimmed(x.ID, "log")
	}
	if req.attempt > j.LatestAttemptNumber() {
		return job.Errorf(job.NotFound, "attempt_not_found", "job %d has no attempt %d; the number of attempts so far is %d", x.ID, req.attempt, j.LatestAttemptNumber())
	}
	if follow {
		return h.followLog(x, format, req)
	}
	if format != rest.MediaJSON {
		return h.streamStoredLog(x, format, minimalJobCopy(j), req)
	}
	page, err := h.readLogPage(x.Context(), j, req, rest.MaxPageBytes)
	if err != nil {
		return err
	}
	return x.WriteJSON(http.StatusOK, page)
}

// streamStoredLog sends up to req.maxLines stored lines, reading one small page at a time.
func (h *Handler) streamStoredLog(x *rest.Exchange, format string, j *model.Job, req logRequest) error {
	ctx, stop, err := x.RegisterLongRequest(x.Context())
	if err != nil {
		return err
	}
	defer stop()
	page, err := h.readLogPage(ctx, j, req, logStreamPageBytes)
	if err != nil {
		return err
	}
	s := rest.NewStream(x, format)
	if s == nil {
		return nil
	}
	h.AbortStreamOnRestore(s)
	for {
		for _, l := range page.Lines {
			if err := (httpLogSink{s}).sendLine(l); err != nil {
				s.EndWithError(ctx, err)
				return nil
			}
		}
		req.afterSeq, req.tailLineCount, req.maxLines = page.NextAfter, 0, req.maxLines-len(page.Lines)
		if req.afterSeq == 0 || req.maxLines == 0 {
			break
		}
		if page, err = h.readLogPage(ctx, j, req, logStreamPageBytes); err != nil {
			s.EndWithError(ctx, err)
			return nil
		}
	}
	if format == rest.MediaSSE {
		if err := s.WriteEvent("", "end", jobEndEvent{j.ID, j.State}); err != nil {
			return err
		}
	}
	if err := s.Flush(); err != nil {
		s.EndWithError(ctx, err)
	}
	return nil
}

// logLineEventID returns the event ID of a line, in the form "attempt.seq".
func logLineEventID(l api.LogLine) string {
	return strconv.Itoa(l.Attempt) + "." + strconv.FormatInt(l.Seq, 10)
}

func parseLogLineEventID(text string) (attempt int, seq int64, err error) {
	before, after, _ := strings.Cut(text, ".")
	attempt, err1 := strconv.Atoi(before)
	seq, err2 := strconv.ParseInt(after, 10, 64)
	if err1 != nil || err2 != nil || attempt < 0 || seq < 0 {
		return 0, 0, rest.InvalidHeader("Last-Event-ID", "must be an event ID from this stream, such as 1.42")
	}
	return attempt, seq, nil
}

// logStreamPageBytes is how much log text a stream reads at a time.
const logStreamPageBytes = 128 << 10

// readLogPage reads a page of one attempt's stored log lines. It stops adding lines once their
// total size exceeds maxBytes. The size of a line is the length of its text when encoded as JSON.
func (h *Handler) readLogPage(ctx context.Context, j *model.Job, req logRequest, maxBytes int) (*api.JobLog, error) {
	page := &api.JobLog{Job: j.ID, Attempt: req.attempt, State: j.State, Lines: []api.LogLine{}}
	if page.Attempt == 0 {
		page.Attempt = j.LatestAttemptNumber()
	}
	if page.Attempt == 0 {
		return page, nil
	}
	rows, err := h.Machine.Query().JobLog(ctx, j.ID, query.LogQuery{
		AttemptNumber: page.Attempt, AfterSeq: req.afterSeq, BeforeSeq: req.beforeSeq, TailLines: req.tailLineCount, Limit: req.maxLines + 1, MaxBytes: maxBytes,
	})
	if err != nil {
		return nil, err
	}
	n := 0
	for size := 0; n < min(len(rows), req.maxLines) && size <= maxBytes; n++ {
		size += rest.EstimateJSONStringSize(rows[n].Text)
	}
	if n < len(rows) {
		rows, page.NextAfter = rows[:n], rows[n-1].Seq
	}
	for i := range rows {
		row := &rows[i]
		l := api.LogLine{Attempt: row.Attempt, Fence: row.Fence, LogLine: row.LogLine}
		switch gap := l.GapBefore(); {
		case gap == nil:
		case page.Gap == nil:
			page.Gap = gap
		default:
			page.Gap.Lines += gap.Lines
			page.Gap.Bytes += gap.Bytes
		}
		page.Lines = append(page.Lines, l)
	}
	return page, nil
}

// Routes returns the routes of this package, which are part of the jobs resource.
func (h *Handler) Routes() []rest.Route { return append(h.logRoutes(), h.blobRoutes()...) }
