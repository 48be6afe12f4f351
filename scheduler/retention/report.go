package retention

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// evictionLogInterval is the minimum time between two warnings about evictions.
const evictionLogInterval = time.Minute

// LastEviction returns when this node last removed finished work because of the size limit, or zero.
func (s *Service) LastEviction() job.Time { return job.Time(s.lastEviction.Load()) }

func (s *Service) recordEvictions(n int64, now job.Time) {
	if n > 0 {
		s.evictionsCounter.Add(float64(n))
		s.evictions.Add(n)
		s.lastEviction.Store(int64(now))
	}
}

// evictionLog logs the number of evictions since its previous warning.
type evictionLog struct {
	service                 *Service
	loggedWork, loggedAudit int64
	loggedAt                time.Time
}

func (s *Service) newEvictionLog() *evictionLog {
	return &evictionLog{service: s, loggedWork: s.evictions.Load(), loggedAudit: s.machine.AuditEvictions()}
}

func (l *evictionLog) flushIfDue(ctx context.Context) {
	if time.Since(l.loggedAt) >= evictionLogInterval {
		l.flush(ctx)
	}
}

func (l *evictionLog) flush(ctx context.Context) {
	s := l.service
	if n := s.evictions.Load(); n > l.loggedWork {
		s.log.WarnContext(ctx, "evicted finished work before its retention ended, because the database reached retention_size",
			obs.Count(int(n-l.loggedWork)))
		l.loggedWork = n
		l.loggedAt = time.Now()
	}
	if n := s.machine.AuditEvictions(); n > l.loggedAudit {
		s.log.WarnContext(ctx, "evicted audit entries before their retention ended, because the audit log is full",
			obs.Count(int(n-l.loggedAudit)))
		l.loggedAudit = n
		l.loggedAt = time.Now()
	}
}
