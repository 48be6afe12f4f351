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
		if first < 100 || first > 250 { // the first turn may have come with the start
			h.t.Errorf("beside another run %d items were done without a rest, want one or two turns of 100", first)
		}
		time.Sleep(2 * bulkThrottleWindow)
		if rest := len(h.executeAllJobs()); first+rest != all {
			h.t.Errorf("alone %d more items were done without a rest, want %d", rest, all-first)
		}
	})
}
