//go:build linux

package chaos

import (
	"encoding/json"

	"github.com/orrery-io/orrery/api/job"
)

// tickJobOrigin identifies the schedule and tick that created a job, according to the event feed.
type tickJobOrigin struct {
	schedule  string
	plannedAt job.Time // zero for a manually triggered job
	deleted   bool
}

// tickToken returns the token that an agent puts in the result of a schedule's job.
func tickToken(schedule string, planned job.Time) string { return schedule + " " + planned.String() }

// checkTickJobs checks that a node and the event feed agree about the jobs that schedules created.
func checkTickJobs(node string, jobs []*job.Job, scheduledJobs map[job.ID]*tickJobOrigin, l *violationLog) {
	has := map[job.ID]bool{}
	for _, j := range jobs {
		has[j.ID] = true
		origin := scheduledJobs[j.ID]
		switch {
		case origin == nil:
			l.add(8, "%s has job %d of schedule %s (%s), which is not in the event feed", node, j.ID, j.Schedule, j.Tick)
		case origin.schedule != j.Schedule || origin.plannedAt != j.Tick:
			l.add(8, "%s has job %d of schedule %s (%s), but the event feed attributes it to %s (%s)", node, j.ID, j.Schedule, j.Tick, origin.schedule, origin.plannedAt)
		case j.State == job.Completed:
			var r workResult
			if err := json.Unmarshal(j.Result, &r); err != nil || r.SubmissionToken != tickToken(j.Schedule, j.Tick) {
				l.add(8, "job %d of schedule %s (%s) has the wrong result: %s", j.ID, j.Schedule, j.Tick, j.Result)
			}
		}
	}
	for id, origin := range scheduledJobs {
		if !has[id] && !origin.deleted {
			l.add(8, "%s is missing job %d of schedule %s (%s)", node, id, origin.schedule, origin.plannedAt)
		}
	}
}
