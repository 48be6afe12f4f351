package retention

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const uptimeCheckInterval = 10 * time.Second

// recordUptimeLoop writes an occasional log entry while the cluster is idle. The entry lets the
// history distinguish idle time from an outage, and expires old history.
func (s *Service) recordUptimeLoop(ctx context.Context, term uint64) error {
	for ctxutil.Sleep(ctx, uptimeCheckInterval) {
		if !s.machine.UptimeRecordDue(s.machine.Now(), term) {
			continue
		}
		if _, err := s.propose(ctx, command.Item{Command: &command.RecordUptime{}}); err != nil && ctx.Err() == nil {
			s.log.DebugContext(ctx, "failed to record uptime", obs.Err(err))
		}
	}
	return nil
}
