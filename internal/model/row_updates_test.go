package model

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestSummaryKeepsTheLatestSteps(t *testing.T) {
	var s job.Steps
	for i := range job.MaxSteps {
		s.Done = append(s.Done, job.Step{Name: fmt.Sprint("step-", i), Result: job.JSON("1")})
	}
	got := SummarizeSteps(&s)
	if last := got.Done[len(got.Done)-1]; len(got.Done) < 60 || stepSummarySize(got) > maxStepSummaryBytes || last.Name != "step-9999" || last.Result != nil {
		t.Errorf("got a summary of %d steps and %d bytes that ends with %+v; want the latest steps without results", len(got.Done), stepSummarySize(got), last)
	}
}
