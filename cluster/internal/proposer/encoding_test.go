package proposer

import (
	"reflect"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestForwardedRejectionKeepsItsActions(t *testing.T) {
	t.Parallel()
	rejection := job.Errorf(job.Conflict, "job_paused", "paused").WithHint("try %s", job.ActionResumeJob.On(7))
	want := []command.Result{{Err: rejection}, {Err: job.ErrJobNotFound}, {Job: 8}}
	encoded, err := appendOutcome(nil, want, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := &call{items: make([]command.Item, len(want))}
	if rest, err := c.decodeOutcome(encoded); err != nil || len(rest) > 0 || !reflect.DeepEqual(c.results, want) {
		t.Errorf("got %+v with %d bytes left (error: %v), want %+v", c.results, len(rest), err, want)
	}
}
