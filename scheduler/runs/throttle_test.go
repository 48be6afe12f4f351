package runs

import (
	"fmt"
	"testing"
	"time"
)

func TestBulkLoopYieldsToOtherRuns(t *testing.T) {
	const source = `
workflow: w
input: {n: {type: integer}}
steps: [{foreach: "${{ range(input.n) }}", limit: 100, job: item}]
`
	runTestInBothModes(t, source, func(h *harness) {
		h.startRun(`{"n":0}`)
		h.executeAllJobs()
		const all = bulkItemThreshold + 1
		h.startRun(fmt.Sprintf(`{"n":%d}`, all))
		first := len(h.executeAllJobs())
		if first < 100 || first > 250 { // expect one or two transitions of 100 items, because a transition from Service.PrepareEntry is not throttled
			h.t.Errorf("with another run active, %d items ran before throttling, want one or two transitions of 100", first)
		}
		time.Sleep(2 * bulkThrottleWindow)
		if rest := len(h.executeAllJobs()); first+rest != all {
			h.t.Errorf("with no other run active, %d more items ran without throttling, want %d", rest, all-first)
		}
	})
}
