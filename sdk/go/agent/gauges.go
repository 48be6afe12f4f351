package agent

import (
	"log/slog"
	"maps"
	"math"
	"time"
)

// gaugeTimeout is how long a heartbeat waits for Config.Gauges.
const gaugeTimeout = 50 * time.Millisecond

// gaugeSampler calls Config.Gauges in a separate goroutine, so that a slow callback cannot delay
// heartbeats and lease checks. It is not safe for concurrent use.
type gaugeSampler struct {
	read func() map[string]float64
	log  *slog.Logger
	// pending receives the result of the call in progress. It is nil if there is no such call.
	pending chan map[string]float64
	latest  map[string]float64
}

// sample returns the latest gauges. It omits NaN and infinities, which JSON cannot encode.
func (s *gaugeSampler) sample() map[string]float64 {
	if s.read == nil {
		return nil
	}

	if s.pending == nil {
		result := make(chan map[string]float64, 1)
		s.pending = result
		go func() {
			defer close(result)
			runCallback(s.log, "Gauges", func() { result <- maps.Clone(s.read()) })
		}()
	}

	select {
	case s.latest = <-s.pending:
		s.pending = nil
		maps.DeleteFunc(s.latest, func(_ string, v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) })
	case <-time.After(gaugeTimeout):
	}
	return s.latest
}
