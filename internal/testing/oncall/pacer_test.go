package oncall

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/scheduler/health"
)

// quietCheckInterval is a prime number of seconds, so that checks fall on every phase of the schedules.
const quietCheckInterval = 127 * time.Second

// pacer delays the month's health checks while nothing happens. It never adds a check, so it cannot
// speed up a report. The alert service keeps its own pace whenever a false alarm is plausible: around
// routine events, before a slow job ends, and after the health report has changed.
type pacer struct {
	wake chan struct{}
	last []api.Condition

	mu           sync.Mutex
	watchedUntil time.Time
}

// watch suspends the pacing for d.
func (p *pacer) watch(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Until(p.watchedUntil) < d {
		p.watchedUntil = time.Now().Add(d)
	}
	chanutil.Notify(p.wake)
}

func (p *pacer) isQuiet() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.wake:
	default:
	}
	return !*everyCheck && time.Now().After(p.watchedUntil)
}

func (p *pacer) check(ctx context.Context, checker *health.Checker) api.HealthReport {
	if p.isQuiet() {
		select {
		case <-ctx.Done():
		case <-p.wake:
		case <-time.After(quietCheckInterval):
		}
	}
	report := checker.Check(ctx)
	if !slices.EqualFunc(report.Conditions, p.last, func(a, b api.Condition) bool { return a.ID == b.ID && a.Severity == b.Severity }) {
		p.watch(2 * time.Minute)
	}
	p.last = slices.Clone(report.Conditions)
	return report
}
