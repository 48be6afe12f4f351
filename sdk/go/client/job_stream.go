package client

import (
	"context"
	"io"
	"iter"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// WatchOptions holds the options for [JobsService.Watch] and [JobsService.Output]. The zero value starts at
// the attempt with which the job's current output begins.
type WatchOptions struct {
	// Attempt is the number of the attempt to start at. Zero means the first one with output from a
	// completed step or checkpoint, or else the latest.
	Attempt int
	// After makes the stream resume after the part with this ID. The ID remains valid even if you
	// received it from a different node.
	After string
	// DropIfSlow makes the stream skip output when the reader falls behind. By default, the job's
	// handler has to wait for a slow reader.
	DropIfSlow bool
}

func (o *WatchOptions) query() url.Values {
	return params{"attempt": o.Attempt, "drop_if_slow": o.DropIfSlow}.encode()
}

// Watch returns an iterator over the live updates and output of a job. When the job finishes, the
// iterator yields a part with End set and stops. If the connection is lost, Watch reconnects, to
// another node if necessary. It then resumes after the last part that it yielded.
func (s *JobsService) Watch(ctx context.Context, id job.ID, opts WatchOptions) iter.Seq2[api.JobPart, error] {
	r := get(jobPath(id)+"/stream", opts.query())
	r.lastEventID = opts.After
	return followJSON(ctx, s.client, r, func(p api.JobPart) bool { return p.End != nil })
}

// Output returns a reader for the raw output that the handler streams.
// Unsuccessful attempts without output are skipped. The caller must close the reader.
//
// The reader returns io.EOF only after all the output of a job that completed. In every other
// case, including output that is no longer retained or that a retry replaces, it returns another error.
func (s *JobsService) Output(ctx context.Context, id job.ID, opts WatchOptions) (io.ReadCloser, error) {
	r := get(jobPath(id)+"/stream", opts.query())
	r.header = http.Header{"Accept": {"application/octet-stream"}}
	if opts.After != "" {
		r.header.Set("Last-Event-Id", opts.After)
	}

	resp, err := s.client.openStream(ctx, r)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// Create creates a token that lets a web page follow one job or run. The result holds the
// only copy of the token. An automatic retry may leave behind a second token, which expires unused.
func (s *WatchTokensService) Create(ctx context.Context, body api.WatchTokenRequest) (*api.WatchToken, error) {
	return fetch[api.WatchToken](ctx, s.client, post("/v1/watch-tokens", body))
}

// Revoke revokes the watch token with the given ID, and closes its streams.
func (s *WatchTokensService) Revoke(ctx context.Context, id string) error {
	return s.client.do(ctx, del("/v1/watch-tokens/"+url.PathEscape(id)), nil)
}
