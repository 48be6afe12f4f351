package workflow_test

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/workflowtest"
)

func TestSearchAfterTimeoutStartsWithTheTimedOutWait(t *testing.T) {
	t.Parallel()
	const source = `{workflow: w, output: "${{ steps.second.output.data }}", steps: [
		{emit: {type: a.other, data: before}}, {delay: 1s},
		{wait: {event: {type: a.late}, timeout: 1m, on_timeout: continue}},
		{id: second, wait: {event: {type: [a.late, a.other]}}}]}`
	sim := &workflowtest.Simulator{}
	id := sim.Start(mustParse(t, source), nil)
	sim.RunUntil(sim.Now().Add(2 * job.Second))
	sim.PublishEvent(job.JSON(`{"type":"a.other","data":"during"}`))
	sim.RunEvents(100)
	if r := sim.Run(id); string(r.Output) != `"during"` {
		t.Errorf("the run is %s with output %s and error %+v, want the event during the first wait", r.State, r.Output, r.Error)
	}
}
