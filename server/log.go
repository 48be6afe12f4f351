package server

import (
	"github.com/orrery-io/orrery/internal/shared/logqueue"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
)

// installLogQueue puts a bounded queue in front of Config.Log, so that no component blocks on the
// log handler. It must run before any component is created.
func (s *Server) installLogQueue() {
	s.log, s.logQueue = logqueue.Wrap(s.cfg.Log)
	s.cfg.Log = s.log

	if onHang := s.cfg.OnHang; onHang != nil {
		s.cfg.OnHang = func(err error) {
			s.logQueue.Flush() // flush first, because onHang usually exits the process
			onHang(err)
		}
	}

	metric.CounterFunc(s.metricsRegistry, "orrery_server_log_lines_dropped_total",
		"Lines of this node's own log that were lost because the destination was blocked or closed.",
		func() float64 { return float64(s.logQueue.DroppedLines()) })
}
