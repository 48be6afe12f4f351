//go:build linux

package chaos

import (
	"encoding/json"

	"github.com/orrery-io/orrery/api/job"
)

// tickJobOrigin says which tick of which schedule made a job, by the feed.
type tickJobOrigin struct {
	schedule  string
	plannedAt job.Time // zero for a job by hand
	deleted   bool
}

// tickToken is what the agent says in the result of such a job, from what it was told.
func tickToken(schedule string, planned job.Time) string { return schedule + " " + planned.String() }

// checkTickJobs compares the jobs of schedules that a node has with those of which
// the feed says that ticks made them.
func checkTickJobs(node string, jobs []*job.Job, scheduledJobs map[job.ID]*tickJobOrigin, l *violationLog) {
	has := map[job.ID]bool{}
	for _, j := range jobs {
		has[j.ID] = true
		origin := scheduledJobs[j.ID]
		switch {
		case origin == nil:
			l.add(8, "%s has job %d of schedule %s (%s), of which the feed says nothing", node, j.ID, j.Schedule, j.Tick)
		case origin.schedule != j.Schedule || origin.plannedAt != j.Tick:
			l.add(8, "%s has job %d of schedule %s (%s), and by the feed it is of %s (%s)", node, j.ID, j.Schedule, j.Tick, origin.schedule, origin.plannedAt)
		case j.State == job.Completed:
			var r workResult
			if err := json.Unmarshal(j.Result, &r); err != nil || r.SubmissionToken != tickToken(j.Schedule, j.Tick) {
				l.add(8, "job %d of schedule %s (%s) has the result %s", j.ID, j.Schedule, j.Tick, j.Result)
			}
		}
	}
	for id, origin := range scheduledJobs {
		if !has[id] && !origin.deleted {
			l.add(8, "%s does not have job %d of schedule %s (%s)", node, id, origin.schedule, origin.plannedAt)
		}
	}
}
