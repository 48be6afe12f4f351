package runs

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// This test covers job.MaxChainRuns, which is too large to reach in an end-to-end test. The other
// chain limits are tested end to end in the runs package.
func TestChainSizeIsBounded(t *testing.T) {
	t.Parallel()
	c := &runChainLimiter{causingRun: &model.Run{ID: 1}, childPosition: &model.RunChain{Root: 1, Depth: 2}, totals: model.ChainTotals{Runs: job.MaxChainRuns - 1}}
	spec := &model.RunSpec{Workflow: "w", LoopStep: "each"}
	if _, err := c.admit(spec, 0); err != nil {
		t.Errorf("the last run within the limit was rejected: %v", err)
	}
	if _, err := c.admit(spec, 0); err == nil || err.Code != job.CodeChainLimit {
		t.Errorf("run beyond the limit: got %v, want a chain limit error", err)
	}
}

func TestOpenRunsOfChainAreBounded(t *testing.T) {
	t.Parallel()
	c := &runChainLimiter{causingRun: &model.Run{ID: 1}, childPosition: &model.RunChain{Root: 1, Depth: 2}, totals: model.ChainTotals{OpenRuns: job.MaxChainOpenRuns - 1}}
	spec := &model.RunSpec{Workflow: "w", LoopStep: "each"}
	if _, err := c.admit(spec, 0); err != nil {
		t.Errorf("the last run within the limit was rejected: %v", err)
	}
	if _, err := c.admit(spec, 0); err == nil || err.Code != job.CodeChainLimit {
		t.Errorf("run beyond the limit: got %v, want a chain limit error", err)
	}
}

func TestOpenStepsOfChainAreBounded(t *testing.T) {
	t.Parallel()
	c := &runChainLimiter{causingRun: &model.Run{ID: 1}, childPosition: &model.RunChain{Root: 1, Depth: 2}}
	spec := &model.RunSpec{Workflow: "w", LoopStep: "each", StepCount: job.MaxChainOpenSteps / 2}
	for i := range 3 {
		if _, err := c.admit(spec, 0); (err != nil) != (i == 2) {
			t.Errorf("run %d: got error %v, want an error only for the third run", i, err)
		}
	}
}
