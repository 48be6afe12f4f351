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
func checkTickJobs(node string, jobs []*job.Job, scheduledJobs map[job.ID]*tickJobOrigin, f *violationLog) {
	has := map[job.ID]bool{}
	for _, j := range jobs {
		has[j.ID] = true
		m := scheduledJobs[j.ID]
		switch {
		case m == nil:
			f.add(8, "%s has job %d of schedule %s (%s), of which the feed says nothing", node, j.ID, j.Schedule, j.Tick)
		case m.schedule != j.Schedule || m.plannedAt != j.Tick:
			f.add(8, "%s has job %d of schedule %s (%s), and by the feed it is of %s (%s)", node, j.ID, j.Schedule, j.Tick, m.schedule, m.plannedAt)
		case j.State == job.Completed:
			var o workResult
			if err := json.Unmarshal(j.Result, &o); err != nil || o.SubmissionToken != tickToken(j.Schedule, j.Tick) {
				f.add(8, "job %d of schedule %s (%s) has the result %s", j.ID, j.Schedule, j.Tick, j.Result)
			}
		}
	}
	for id, m := range scheduledJobs {
		if !has[id] && !m.deleted {
			f.add(8, "%s does not have job %d of schedule %s (%s)", node, id, m.schedule, m.plannedAt)
		}
	}
}
