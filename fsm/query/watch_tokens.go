package query

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

const sqlExpiredWatchTokens = `SELECT name FROM watch_tokens INDEXED BY watch_tokens_due WHERE due <= ? ORDER BY due LIMIT ?`

// WatchToken returns the watch token with the given ID, or nil. The token may no longer be valid.
func (rd *Reader) WatchToken(ctx context.Context, id string) (*model.WatchToken, error) {
	return readLocked(rd, func() (*model.WatchToken, error) { return rd.live.Tables.WatchTokens.Get(ctx, model.Key(id)) })
}

// ExpiredWatchTokens returns the IDs of up to limit expired watch tokens, as of the last flush.
func (rd *Reader) ExpiredWatchTokens(ctx context.Context, now job.Time, limit int) ([]string, error) {
	return collect(ctx, rd, database.Column[string], sqlExpiredWatchTokens, now, limit)
}
