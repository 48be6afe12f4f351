package failures

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// maxIncidents limits Stats.Incidents.
const maxIncidents = 32

// recordIncident updates s.Incidents if e is an incident that has just had a failure.
func (s *Stats) recordIncident(e *Episode, now job.Time) {
	if e.RaisedAt == 0 || e.LastAt != now {
		return
	}

	joined := Period{Since: e.Since, LastAt: now}
	earlier := len(s.Incidents) // the number of incidents that ended before joined started
	for earlier > 0 && s.Incidents[earlier-1].LastAt >= joined.Since {
		earlier--
		joined.Since = min(joined.Since, s.Incidents[earlier].Since)
	}

	dropped := max(earlier+1-maxIncidents, 0)
	s.Incidents = append(s.Incidents[dropped:earlier], joined)
}

// IncidentDuring returns the first incident that overlaps the time between from and until.
func (s *Stats) IncidentDuring(from, until job.Time) (Period, bool) {
	for _, p := range s.Incidents {
		if p.Since <= until && p.LastAt >= from {
			return p, true
		}
	}
	return Period{}, false
}

// IsOngoing reports whether the incident p has yet to end.
func (s *Stats) IsOngoing(p Period, now job.Time, window job.Duration) bool {
	continues := func(e *Episode) bool { return e.Since <= p.LastAt && e.IsIncident(now, window) }
	return continues(&s.NewError) || slices.ContainsFunc(s.Meters[:], func(m Meter) bool { return continues(&m.Episode) })
}
