package backup

import "time"

// startupPeriod is how long the first backup after a start may take before Status.Starting is cleared.
const startupPeriod = 10 * time.Minute

// Status describes a node's automatic backups.
type Status struct {
	// Interval is zero if backups are disabled.
	Interval time.Duration
	// Newest is the time of the newest backup when the directory was last read, or zero if there was none.
	Newest time.Time
	// LastError is the error of the latest attempt, or "".
	LastError string
	// Starting is true if the service was created recently and has not finished an attempt yet.
	Starting bool
}

// Status returns the current status. It never reads the directory, which may hang.
func (s *Service) Status() Status {
	status := Status{Interval: max(s.cfg.Interval, 0)}
	if newest := s.newestBackup.Load(); newest != nil {
		status.Newest = *newest
	}

	result := s.lastResult.Load()
	switch {
	case result == nil:
		status.Starting = time.Since(s.createdAt) < startupPeriod
	case *result != nil:
		status.LastError = (*result).Error()
	}
	return status
}
