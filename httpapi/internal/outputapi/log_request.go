package outputapi

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// logCursorFormat formats the attempt and the sequence number of a page's last line.
const logCursorFormat = "%d.%d"

// logRequest selects the log lines to return.
type logRequest struct {
	jobID job.ID
	// The lines come from this range of attempts. afterSeq and tailLineCount apply to the first.
	attempt, lastAttempt int

	afterSeq      int64
	beforeSeq     int64
	tailLineCount int
	maxLines      int
	// singleAttempt restricts the request to one attempt. Without it, a stream that follows the log
	// continues with the job's later attempts.
	singleAttempt bool
}

func (r *logRequest) resumeAfter(attempt int, seq int64) {
	r.attempt = attempt
	r.afterSeq = seq
	r.tailLineCount = 0
}

func (h *Handler) parseLogRequest(x *rest.Exchange, follow bool) (logRequest, error) {
	params := x.Query
	req := logRequest{
		jobID:         x.ID,
		attempt:       int(params.Integer("attempt", 0, 1, math.MaxInt32)),
		afterSeq:      params.Integer("after", 0, 0, math.MaxInt64),
		beforeSeq:     params.Integer("before", 0, 1, math.MaxInt64),
		tailLineCount: int(params.Integer("tail", 0, 1, maxLogLinesPerResponse)),
		maxLines:      int(params.Integer("limit", 1000, 1, maxLogLinesPerResponse)),
	}
	req.singleAttempt = req.attempt != 0
	if req.beforeSeq > 0 && follow {
		params.AddErrorf("invalid_value", "before", "cannot be combined with follow")
	}

	if cursor, _ := params.String("cursor"); cursor != "" {
		var attempt int
		var seq int64
		_, err := fmt.Sscanf(cursor, logCursorFormat, &attempt, &seq)
		isOtherAttempt := req.singleAttempt && attempt != req.attempt
		if err != nil || attempt < 1 || isOtherAttempt {
			params.AddErrorf("invalid_cursor", "cursor", "must be the next_cursor value of a request with the same parameters")
		}
		req.resumeAfter(attempt, seq)
	}

	resume, err := h.resumePosition(x, "1.42")
	if err := cmp.Or(err, params.Err()); err != nil || len(resume) == 0 {
		return req, err
	}
	attempt, seq := int(resume[0]), resume[1]
	if req.singleAttempt && attempt != req.attempt {
		return req, rest.InvalidHeader("Last-Event-ID",
			"belongs to a different attempt than the one in the \"attempt\" query parameter; omit the header or the parameter")
	}
	req.resumeAfter(attempt, seq)
	return req, nil
}

// selectAttempts completes the range of attempts in req. Only the log of a job with durable steps spans
// several attempts, because each of them continues the previous one.
func (h *Handler) selectAttempts(ctx context.Context, j *model.Job, req *logRequest) (err error) {
	req.lastAttempt = j.LatestAttemptNumber()
	switch {
	case j.Steps == nil, req.singleAttempt, req.beforeSeq > 0:
		req.attempt = cmp.Or(req.attempt, req.lastAttempt)
		req.lastAttempt = req.attempt
	case req.attempt != 0, req.afterSeq > 0:
		req.attempt = cmp.Or(req.attempt, req.lastAttempt)
	case req.tailLineCount > 0:
		req.attempt, req.tailLineCount, err = h.Machine.Query().FindLogTail(ctx, j, req.tailLineCount)
	default:
		req.attempt = oldestAttempt(j)
	}
	return err
}

// oldestAttempt returns the number of the job's oldest stored attempt, or 0 if it has none.
func oldestAttempt(j *model.Job) int {
	if len(j.Attempts) == 0 {
		return 0
	}
	return j.Attempts[0].Number
}
