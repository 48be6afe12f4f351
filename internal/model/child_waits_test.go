package model

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestSummaryDescribesAwaitedChildren(t *testing.T) {
	got := SummarizeSteps(&job.Steps{More: 2, Suspended: true, ChildSteps: []job.ChildStep{
		{Name: "abandoned", State: job.ChildStepWaiting},
		{Name: "encode", State: job.ChildStepWaiting, Awaited: true, Blocked: "quota", Children: job.Children{Count: 100, Created: 90, Completed: 60, Failed: 3}},
	}})
	const want = "waiting for 37 of 100 children of encode (3 failed); 10 cannot be created yet: quota"
	if steps := AwaitedChildSteps(got); len(steps) != 1 || DescribeChildWait(steps[0]) != want || got.More != 2 {
		t.Errorf("got %+v, want 2 more steps and %q", got, want)
	}
}
