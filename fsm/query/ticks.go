package query

import (
	"cmp"
	"context"
	"math"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

const sqlTicks = "SELECT doc FROM ticks WHERE schedule = ? AND seq < ? ORDER BY seq DESC LIMIT ?"

// Ticks returns a page of a schedule's history, newest first. If the given sequence number is
// nonzero, only entries with a smaller sequence number are listed. The result may miss changes
// since the last flush.
func (rd *Reader) Ticks(ctx context.Context, schedule model.Key, before int64, limit int) ([]*model.Tick, error) {
	ticks, err := collect(ctx, rd, database.Document[model.Tick], sqlTicks, schedule, cmp.Or(before, math.MaxInt64), limit)
	return wording.InPlace(ticks, wording.Tick), err
}
