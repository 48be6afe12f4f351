package relay

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRunInWaves(t *testing.T) {
	t.Parallel()
	const agents = 2*callsPerWave + 1
	for _, tt := range []struct {
		name            string
		answer, timeout time.Duration
		called          int64
		took            time.Duration
	}{
		{"a wave follows the answers of the one before", time.Millisecond, time.Hour, agents, 3 * time.Millisecond},
		{"slow agents answer side by side", time.Minute, time.Hour, agents, time.Minute + 2*waveTimeout},
		{"nobody is called after the end", time.Minute, waveTimeout / 2, callsPerWave, time.Minute},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), tt.timeout)
				defer cancel()
				var called atomic.Int64
				start := time.Now()
				runInWaves(ctx, agents, func(int) {
					<-time.After(tt.answer)
					called.Add(1)
				})
				if elapsed := time.Since(start); called.Load() != tt.called || elapsed != tt.took {
					t.Errorf("%d were called in %s, want %d in %s", called.Load(), elapsed, tt.called, tt.took)
				}
			})
		})
	}
}
