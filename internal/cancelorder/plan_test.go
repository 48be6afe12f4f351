package cancelorder

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestWaves(t *testing.T) {
	ordered := &job.Spec{OrderingKey: "k"}
	locked := &job.Spec{Concurrency: []job.Concurrency{{Key: "k", Limit: 1}}}
	for name, c := range map[string]struct {
		jobs []job.Job // their IDs count from 1
		want string
	}{
		"unrelated jobs":   {[]job.Job{{}, {}, {}}, "[[1 2 3]]"},
		"a chain":          {[]job.Job{{}, {WaitingFor: []job.ID{1}}, {WaitingFor: []job.ID{2}}}, "[[3] [2] [1]]"},
		"an ordering key":  {[]job.Job{{Spec: ordered}, {Spec: ordered, JobAhead: 1}, {Spec: ordered, JobAhead: 2}}, "[[2 3] [1]]"},
		"active jobs":      {[]job.Job{{State: job.Running}, {State: job.Running}, {State: job.Dispatched}, {}}, "[[4] [3] [2 1]]"},
		"a lock":           {[]job.Job{{Spec: locked, Steps: new(job.Steps)}, {Spec: locked}}, "[[2] [1]]"},
		"a schedule":       {[]job.Job{{Schedule: "s"}, {Schedule: "s", AwaitsTurn: true}}, "[[2] [1]]"},
		"a running parent": {[]job.Job{{State: job.Running}, {Parent: &job.Parent{Job: 1}}}, "[[1] [2]]"},
		"another job's child waits for a lock": {
			[]job.Job{{Spec: locked, Steps: new(job.Steps)}, {Spec: locked, Parent: &job.Parent{Job: 9}}}, "[[2] [1]]",
		},
		"a parent's child waits for a newer job's lock": {
			[]job.Job{{Steps: new(job.Steps)}, {Spec: locked, Steps: new(job.Steps)}, {Spec: locked, Parent: &job.Parent{Job: 1}}},
			"[[1] [3] [2]]",
		},
		"a retried job with a dependent is behind a newer job": {
			[]job.Job{{Spec: ordered, JobAhead: 3}, {WaitingFor: []job.ID{1}}, {Spec: ordered}}, "[[2] [1] [3]]",
		},
		"a cycle": {[]job.Job{{Spec: ordered, JobAhead: 2}, {Spec: ordered, WaitingFor: []job.ID{1}}}, "[[2] [1]]"},
	} {
		var plan Plan
		for i, j := range c.jobs {
			j.ID = job.ID(i + 1)
			if j.Spec == nil {
				j.Spec = new(job.Spec)
			}
			plan.Add(&j)
			plan.Add(&j) // a repeated job is ignored
		}

		var got [][]job.ID
		for i, wave := range plan.Waves() {
			got = append(got, nil)
			for _, target := range wave {
				got[i] = append(got[i], target.ID)
			}
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}
