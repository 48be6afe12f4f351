package client

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/url"
	"strconv"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// LogOptions holds the options for [JobsService.Logs]. The zero value reads the whole log of the latest
// attempt, or of all attempts if the job has durable steps.
type LogOptions struct {
	// Attempt, if nonzero, is the number of the only attempt to read.
	Attempt int
	// After skips lines whose sequence number is less than or equal to this value.
	After int64
	// Tail starts reading this many lines before the end. Zero starts at the first line.
	Tail int
	// Limit is the maximum number of lines to return. Zero means no limit. It cannot be used
	// with Follow.
	Limit int
	// Follow streams new lines as they are logged, until the job finishes. If Attempt is zero, the
	// stream continues with the logs of later attempts.
	Follow bool
	// OnProgress, if not nil, is called for each progress update from the handler. It requires
	// Follow.
	OnProgress func(job.Progress)
	// Before, if nonzero, stops reading before the line with this sequence number. Combine it with
	// Tail to page backward through a log. It cannot be used with Follow.
	Before int64
	// OnGap, if not nil, is called for each gap where lines are missing from the log. It is called
	// just before the iterator yields the first line after the gap.
	OnGap func(api.LogGap)
}

// Logs returns an iterator over the lines of a job's log, oldest first. It stops after yielding an
// error. With opts.Follow, it reconnects if the connection is lost and resumes after the last line.
func (s *JobsService) Logs(ctx context.Context, id job.ID, opts LogOptions) iter.Seq2[api.LogLine, error] {
	return func(yield func(api.LogLine, error) bool) {
		switch {
		case opts.Follow && opts.Limit != 0:
			yield(api.LogLine{}, errors.New("cannot combine Limit with Follow; break out of the loop instead"))
		case opts.Follow:
			s.followLog(ctx, id, opts, yield)
		case opts.OnProgress != nil:
			yield(api.LogLine{}, errors.New("cannot use OnProgress without Follow; set Follow or remove it"))
		default:
			s.readLog(ctx, id, opts, yield)
		}
	}
}

func (o LogOptions) query() url.Values {
	return params{"attempt": o.Attempt, "after": o.After, "before": o.Before, "tail": max(o.Tail, 0)}.encode()
}

// reportGap calls OnGap if lines are missing before line.
func (o LogOptions) reportGap(line api.LogLine) {
	if gap := line.GapBefore(); gap != nil && o.OnGap != nil {
		o.OnGap(*gap)
	}
}

const logPageSize = 1000

func (s *JobsService) readLog(ctx context.Context, id job.ID, opts LogOptions, yield func(api.LogLine, error) bool) {
	q := opts.query()
	remaining := opts.Limit
	for {
		size := logPageSize
		if opts.Limit > 0 {
			size = min(size, remaining)
		}
		q.Set("limit", strconv.Itoa(size))

		var page api.JobLog
		if err := s.client.do(ctx, get(jobPath(id)+"/logs", q), &page); err != nil {
			yield(api.LogLine{}, err)
			return
		}

		for _, line := range page.Lines {
			opts.reportGap(line)
			if !yield(line, nil) {
				return
			}
		}

		remaining -= len(page.Lines)
		reachedLimit := opts.Limit > 0 && remaining <= 0
		if page.NextCursor == "" || reachedLimit {
			return
		}
		q.Set("cursor", page.NextCursor)
	}
}

func (s *JobsService) followLog(ctx context.Context, id job.ID, opts LogOptions, yield func(api.LogLine, error) bool) {
	q := opts.query()
	q.Set("follow", "true")

	var last api.LogLine
	onEvent := func(ev sseEvent) (more bool, err error) {
		switch ev.Name {
		case "log":
			var line api.LogLine
			if err := json.Unmarshal(ev.Data, &line); err != nil {
				return false, unreadableStreamError(err)
			}

			// Skip lines that are sent again after a reconnect.
			isRepeat := line.Fence < last.Fence || (line.Fence == last.Fence && line.Seq <= last.Seq)
			if isRepeat {
				return true, nil
			}
			last = line
			opts.reportGap(line)
			return yield(line, nil), nil
		case "progress":
			var progress job.Progress
			if err := json.Unmarshal(ev.Data, &progress); err != nil {
				return false, unreadableStreamError(err)
			}
			if opts.OnProgress != nil {
				opts.OnProgress(progress)
			}
		case "end":
			return false, nil
		}
		return true, nil
	}

	if err := s.client.followSSE(ctx, get(jobPath(id)+"/logs", q), onEvent); err != nil {
		yield(api.LogLine{}, err)
	}
}
