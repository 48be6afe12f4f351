package client

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"strconv"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// LogOptions says which lines to read.
type LogOptions struct {
	// Attempt selects one attempt; zero means the newest.
	Attempt int
	// After skips the lines of the attempt up to that number.
	After int64
	// Tail starts so many lines before the end; zero means at the start.
	Tail int
	// Limit ends after so many lines; zero means no limit. It does not go with
	// Follow.
	Limit int
	// Follow goes on with lines as they are logged, until the job has ended: through
	// all attempts to come, or only the one that Attempt selects.
	Follow bool
	// OnProgress, with Follow, is called with what the handler reports.
	OnProgress func(job.Progress)
	// Before, without Follow, ends before the line of the attempt with that number. With
	// Tail it reads backwards, from the newest lines to the oldest.
	Before int64
	// OnGap is called before the line in front of which some are missing.
	OnGap func(api.LogGap)
}

// Logs yields the lines of a job's log, oldest first. It ends after the first
// error. When following, an interrupted connection is taken up again where it
// broke off.
func (c *Client) Logs(ctx context.Context, id job.ID, opts LogOptions) iter.Seq2[api.LogLine, error] {
	return func(yield func(api.LogLine, error) bool) {
		if opts.Follow {
			c.followLog(ctx, id, opts, yield)
			return
		}
		c.readLog(ctx, id, opts, yield)
	}
}

func (o LogOptions) query() url.Values {
	q := url.Values{}
	if o.Attempt > 0 {
		q.Set("attempt", strconv.Itoa(o.Attempt))
	}
	if o.After > 0 {
		q.Set("after", strconv.FormatInt(o.After, 10))
	}
	if o.Before > 0 {
		q.Set("before", strconv.FormatInt(o.Before, 10))
	}
	if o.Tail > 0 {
		q.Set("tail", strconv.Itoa(o.Tail))
	}
	return q
}

// reportGap tells what is missing before a line.
func (o LogOptions) reportGap(l api.LogLine) {
	if gap := l.GapBefore(); gap != nil && o.OnGap != nil {
		o.OnGap(*gap)
	}
}

const logPageSize = 1000

func (c *Client) readLog(ctx context.Context, id job.ID, opts LogOptions, yield func(api.LogLine, error) bool) {
	q := opts.query()
	left := opts.Limit
	for {
		size := logPageSize
		if opts.Limit > 0 {
			size = min(size, left)
		}
		q.Set("limit", strconv.Itoa(size))
		var page api.JobLog
		if err := c.doAndDecode(ctx, request{method: http.MethodGet, path: jobPath(id) + "/logs", query: q}, &page); err != nil {
			yield(api.LogLine{}, err)
			return
		}
		for _, l := range page.Lines {
			opts.reportGap(l)
			if !yield(l, nil) {
				return
			}
		}
		left -= len(page.Lines)
		if page.NextAfter == 0 || opts.Limit > 0 && left <= 0 {
			return
		}
		// The pages that follow are of the same attempt, even when a new one has
		// begun meanwhile.
		q.Set("attempt", strconv.Itoa(page.Attempt))
		q.Set("after", strconv.FormatInt(page.NextAfter, 10))
		q.Del("tail")
	}
}

func (c *Client) followLog(ctx context.Context, id job.ID, opts LogOptions, yield func(api.LogLine, error) bool) {
	q := opts.query()
	q.Set("follow", "true")
	var seen api.LogLine
	onEvent := func(ev sseEvent) (more bool, err error) {
		switch ev.Name {
		case "log":
			var l api.LogLine
			if err := json.Unmarshal(ev.Data, &l); err != nil {
				return false, unreadableStreamError(err)
			}
			// After a reconnection some may come again.
			if l.Fence < seen.Fence || l.Fence == seen.Fence && l.Seq <= seen.Seq {
				return true, nil
			}
			seen = l
			opts.reportGap(l)
			return yield(l, nil), nil
		case "progress":
			var p job.Progress
			if err := json.Unmarshal(ev.Data, &p); err != nil {
				return false, unreadableStreamError(err)
			}
			if opts.OnProgress != nil {
				opts.OnProgress(p)
			}
		case "end":
			return false, nil
		case "error":
			return false, decodeErrorEvent(ev.Data)
		}
		return true, nil
	}
	r := request{method: http.MethodGet, path: jobPath(id) + "/logs", query: q, streamsResponse: true}
	if err := c.followSSE(ctx, r, onEvent); err != nil && err != errConsumerDone { //nolint:errorlint // it is never wrapped
		yield(api.LogLine{}, err)
	}
}
