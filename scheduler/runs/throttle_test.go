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
	runTestInBothModes(t, source, func(b *harness) {
		b.startRun(`{"n":0}`)
		b.executeAllJobs()
		const all = bulkItemThreshold + 1
		b.startRun(fmt.Sprintf(`{"n":%d}`, all))
		first := len(b.executeAllJobs())
		if first < 100 || first > 250 { // the first turn may have come with the start
			b.t.Errorf("beside another run %d items were done without a rest, want one or two turns of 100", first)
		}
		time.Sleep(2 * bulkThrottleWindow)
		if rest := len(b.executeAllJobs()); first+rest != all {
			b.t.Errorf("alone %d more items were done without a rest, want %d", rest, all-first)
		}
	})
}
