package obs

import (
	"cmp"
	"context"
	"log/slog"
)

// OrDiscard returns log, or a logger that discards everything if log is nil.
func OrDiscard(log *slog.Logger) *slog.Logger { return cmp.Or(log, slog.New(slog.DiscardHandler)) }

// LogFailure logs err at the error level, after attrs. It logs nothing if err is nil, or if ctx has ended,
// because work fails routinely when a node shuts down or loses leadership. msg must be a constant.
func LogFailure(ctx context.Context, log *slog.Logger, err error, msg string, attrs ...slog.Attr) {
	if err != nil && ctx.Err() == nil {
		log.LogAttrs(ctx, slog.LevelError, msg, append(attrs, Err(err))...) //nolint:sloglint // the callers pass constants
	}
}
