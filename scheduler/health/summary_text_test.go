package health

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
)

func TestSummaryOfMembersWithSeveralErrors(t *testing.T) {
	mail := api.Condition{ID: "a", Kind: api.ConditionDeadLetters, Namespace: "ns", Type: "mail", Queue: "a", Count: 5, Error: "refused"}
	other := mail
	other.ID, other.Queue, other.VariousErrors = "b", "b", true

	summaries := Summarize([]api.Condition{mail, other})
	if len(summaries) != 1 || !strings.HasSuffix(summaries[0].Cause, "with various errors.") {
		t.Errorf("got %+v, want one summary with various errors", summaries)
	}
}
