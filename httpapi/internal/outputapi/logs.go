package outputapi

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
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

// Handler serves the logs, events, output and stored results of jobs.
type Handler struct {
	*backend.Backend
	Hub Hub
}

func (h *Handler) logRoutes() []rest.Route {
	follow := rest.Param{
		Name:      "follow",
		Kind:      "boolean",
		NoDefault: true,
		Doc:       "Keep the stream open until the job finishes. Defaults to true for text/event-stream and to false otherwise.",
	}
	resume := rest.Param{Name: "Last-Event-ID", In: "header", Doc: "Resume a stream after the event with this ID."}

	return []rest.Route{
		h.jobStreamRoute(),
		{
			Pattern:     "GET /v1/jobs/{id}/logs",
			OperationID: "getJobLogs",
			Permission:  access.View,
			Summary:     "Get or stream a job's log",
			Description: "Log lines are streamed live and stored up to a limit for each attempt. " +
				"The log of a job with durable steps covers all its stored attempts, because each continues the previous one. For other jobs, it starts with the latest attempt. " +
				"With follow=true, the stream continues through later attempts until the job finishes. Set the attempt parameter to follow a single attempt.",
			Params: []rest.Param{
				{Name: "attempt", Kind: "integer", Doc: "Return only the lines of the attempt with this number."},
				{Name: "tail", Kind: "integer", Doc: "Start this many lines before the end, from 1 to 10000."},
				{Name: "after", Kind: "integer", Doc: "Start after the line with this sequence number, in the given attempt or the latest."},
				{Name: "before", Kind: "integer", Doc: "Stop before the line with this sequence number, in the given attempt or the latest. Combine it with the tail parameter to page backward."},
				{Name: "limit", Kind: "integer", DefaultValue: 1000, Doc: "The maximum number of lines, 1 to 10000. A JSON page also ends after about 1 MiB of text."},
				{Name: "cursor", Doc: "The next_cursor value of the previous page. It overrides the tail and after parameters."},
				follow,
				resume,
			},
			SuccessResponses: []rest.ResponseSpec{{
				Status:       http.StatusOK,
				Doc:          "The log lines.",
				JSONBodyType: reflect.TypeFor[api.JobLog](),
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
			Pattern:     "GET /v1/jobs/{id}/events",
			OperationID: "getJobEvents",
			Permission:  access.View,
			Summary:     "List or stream a job's events",
			Params: []rest.Param{
				follow,
				resume,
			},
			SuccessResponses: []rest.ResponseSpec{{
				Status:       http.StatusOK,
				Doc:          "The events.",
				JSONBodyType: reflect.TypeFor[api.JobEvents](),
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

func (h *Handler) getLogs(x *rest.Exchange) error {
	format, follow, err := x.NegotiateFollow(rest.MediaSSE, rest.MediaNDJSON, rest.MediaText)
	if err != nil {
		return err
	}
	req, err := h.parseLogRequest(x, follow)
	if err != nil {
		return err
	}

	j, err := h.FindJob(x, x.ID)
	if err != nil {
		return err
	}
	if j.Trimmed && !follow { // a client that follows the log still needs the job's final state
		return errJobTrimmed(x.ID, "log")
	}
	if err := checkAttemptExists(j, req.attempt); err != nil {
		return err
	}
	if err := h.selectAttempts(x.Context(), j, &req); err != nil {
		return err
	}

	if format == rest.MediaNDJSON || format == rest.MediaText { // these formats have no end event
		if err := x.CheckAbortable(); err != nil {
			return err
		}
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
	ctx, stop, err := x.RegisterLongRequest()
	if err != nil {
		return err
	}
	defer stop()

	x.Stream(ctx, format, func(s *rest.Stream) error {
		h.AbortStreamOnRestore(s)
		if err := h.eachStoredLine(ctx, j, req, httpLogSink{s}.sendLine); err != nil {
			return err
		}
		return s.WriteSSE("end", jobEndEvent{j.ID, j.State})
	})
	return nil
}

// logStreamPageBytes is how much log text a stream reads at a time.
const logStreamPageBytes = 128 << 10

// readLogLines reads the stored lines for a page. If the log continues beyond the page, it returns at least
// one more line than fits, from which readLogPage can tell that it must set a cursor.
func (h *Handler) readLogLines(
	ctx context.Context, j *model.Job, req logRequest, maxBytes int,
) (rows []query.JobLogLine, _ error) {
	size := 0
	for _, attempt := range j.Attempts {
		if !attempt.HasLog || attempt.Number < req.attempt || attempt.Number > req.lastAttempt {
			continue
		}

		logQuery := query.LogQuery{
			AttemptNumber: attempt.Number,
			BeforeSeq:     req.beforeSeq,
			Limit:         req.maxLines + 1 - len(rows),
			MaxBytes:      max(1, maxBytes-size),
		}
		if attempt.Number == req.attempt {
			logQuery.AfterSeq = req.afterSeq
			logQuery.TailLines = req.tailLineCount
		}
		lines, err := h.Machine.Query().JobLog(ctx, j.ID, logQuery)
		if err != nil {
			return nil, err
		}

		for _, line := range lines {
			rows = append(rows, line)
			if len(rows) > req.maxLines || size > maxBytes {
				return rows, nil
			}
			size += len(line.Text)
		}
	}
	return rows, nil
}

// readLogPage reads a page of stored log lines. It stops adding lines once their total size exceeds
// maxBytes. The size of a line is the length of its text when encoded as JSON.
func (h *Handler) readLogPage(ctx context.Context, j *model.Job, req logRequest, maxBytes int) (*api.JobLog, error) {
	page := &api.JobLog{Job: j.ID, Attempt: req.lastAttempt, State: j.State, Lines: []api.LogLine{}}
	rows, err := h.readLogLines(ctx, j, req, maxBytes)
	if err != nil {
		return nil, err
	}

	var count, size int
	for count < min(len(rows), req.maxLines) && size <= maxBytes {
		size += rest.EstimateJSONStringSize(rows[count].Text)
		count++
	}
	if count < len(rows) {
		rows = rows[:count]
		page.NextCursor = fmt.Sprintf(logCursorFormat, rows[count-1].Attempt, rows[count-1].Seq)
	}

	for i := range rows {
		row := &rows[i]
		line := api.LogLine{Attempt: row.Attempt, Fence: row.Fence, LogLine: row.LogLine}
		page.Lines = append(page.Lines, line)

		gap := line.GapBefore() // page.Gap is the sum of all gaps in the page
		if page.Gap == nil {
			page.Gap = gap
		} else if gap != nil {
			page.Gap.Lines += gap.Lines
			page.Gap.Bytes += gap.Bytes
		}
	}
	return page, nil
}

// Routes returns the routes of this package, which are part of the jobs resource.
func (h *Handler) Routes() []rest.Route { return append(h.logRoutes(), h.blobRoutes()...) }

// resumePosition returns the numbers in the Last-Event-ID header, which must have the form of one of the examples.
// It returns none if the header is absent.
func (h *Handler) resumePosition(x *rest.Exchange, examples ...string) (numbers []int64, err error) {
	text := x.Request.Header.Get("Last-Event-ID")
	if text == "" {
		return numbers, nil
	}
	text, err = h.CutRestoreIndexSuffix(text)
	if err != nil {
		return nil, err
	}

	hasAllParts := slices.ContainsFunc(examples, func(id string) bool { return strings.Count(id, ".") == strings.Count(text, ".") })
	for part := range strings.SplitSeq(text, ".") {
		n, err := strconv.ParseInt(part, 10, 64)
		if err != nil || n < 0 || !hasAllParts {
			return nil, rest.InvalidHeader("Last-Event-ID", "must be an event ID from this stream, such as "+examples[0])
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}

func checkAttemptExists(j *model.Job, number int) error {
	if latest := j.LatestAttemptNumber(); number > latest {
		return job.Errorf(job.NotFound, "attempt_not_found", "job %d has no attempt %d; the number of attempts so far is %d",
			j.ID, number, latest)
	}
	return nil
}

// AttemptOf returns the attempt with the given number, or the zero value if the job's history lacks it.
func AttemptOf(j *model.Job, number int) job.Attempt {
	if i := slices.IndexFunc(j.Attempts, func(a job.Attempt) bool { return a.Number == number }); i >= 0 {
		return j.Attempts[i]
	}
	return job.Attempt{}
}

// eachStoredLine calls send for up to req.maxLines lines. It reads one small page at a time.
func (h *Handler) eachStoredLine(ctx context.Context, j *model.Job, req logRequest, send func(api.LogLine) error) error {
	remaining := req.maxLines
	for {
		req.maxLines = min(remaining, 1000)
		page, err := h.readLogPage(ctx, j, req, logStreamPageBytes)
		if err != nil {
			return err
		}

		for _, line := range page.Lines {
			if err := send(line); err != nil {
				return err
			}
		}

		remaining -= len(page.Lines)
		if remaining == 0 || page.NextCursor == "" {
			return nil
		}
		last := page.Lines[len(page.Lines)-1]
		req.resumeAfter(last.Attempt, last.Seq)
	}
}
