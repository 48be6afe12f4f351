package ctxutil

import (
	"context"
	"io"
)

// NewReader returns a reader that reads from r until ctx is done. After that, Read returns
// context.Cause(ctx). A Read that is already in progress is not interrupted.
func NewReader(ctx context.Context, r io.Reader) io.Reader { return &reader{ctx, r} }

type reader struct {
	ctx context.Context //nolint:containedctx // the reader is used for a single copy operation
	r   io.Reader
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	return r.r.Read(p)
}
