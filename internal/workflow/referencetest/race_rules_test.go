package referencetest

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/server/workflowtest"
)

// TestEngineRejectsInvalidRaces turns the parallel steps of random programs into races, one at a
// time. The engine must reject exactly those that the document calls invalid.
func TestEngineRejectsInvalidRaces(t *testing.T) {
	counts, eventRaces := make(map[bool]int), 0
	enough := func() bool { return counts[true] >= 20 && counts[false] >= 20 && eventRaces >= 10 }
	for seed := uint64(0); seed < 1000 && (!enough() || testenv.IsLongRun()); seed++ {
		w := newGenerator(seed).program(seed).Workflow
		steps := allSteps(w.Steps, w.Finally)
		for _, s := range steps {
			if s.Kind != "parallel" || !hasKind("wait", s.Lists...) && !hasKind("event", s.Lists...) {
				continue
			}
			s.Kind = "race"
			invalid := slices.ContainsFunc(steps, isInvalidRace)
			if d, problems := workflowtest.Parse([]byte(w.YAML()), workflowtest.Options{}); (d == nil) != invalid {
				t.Fatalf("seed %d, step %s: got the problems %+v, want invalid = %t\n%s", seed, s.ID, problems, invalid, w.YAML())
			}
			if s.Kind = "parallel"; hasCompetingWaits(s, "event") {
				eventRaces++
			}
			counts[invalid]++
		}
	}
	if !enough() {
		t.Errorf("checked %d invalid and %d valid races, want at least 20 of each; %d had competing event waits, want at least 10",
			counts[true], counts[false], eventRaces)
	}
}
