package query

import (
	"context"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

const sqlTicks = "SELECT doc FROM ticks WHERE schedule = ? AND seq < ? ORDER BY seq DESC LIMIT ?"

// Ticks returns a page of a schedule's history, newest first. If the given sequence number is
// nonzero, only entries with a smaller sequence number are listed. The result may miss changes
// since the last flush.
func (rd *Reader) Ticks(ctx context.Context, schedule model.Key, before int64, limit int) ([]*model.Tick, error) {
	if before == 0 {
		before = 1<<63 - 1
	}
	var list []*model.Tick
	err := rd.live.QueryRows(ctx, sqlTicks, []any{string(schedule), before, limit}, func(r database.RowScanner) (bool, error) {
		t, err := database.DecodeRow[model.Tick](r)
		if err != nil {
			return false, err
		}
		list = append(list, t)
		return true, nil
	})
	return list, err
}
