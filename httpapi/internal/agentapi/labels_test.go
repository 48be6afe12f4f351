package agentapi

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestRegisteredAgentKeepsLabelWithSpaces(t *testing.T) {
	hello := &wire.Hello{Labels: map[string]string{"role ": "web"}}
	if err := checkDeclaredLabels(&model.Agent{Labels: job.LabelsOf(hello.Labels)}, hello); err != nil {
		t.Errorf("an agent that already had the label was refused: %v", err)
	}
	for _, row := range []*model.Agent{nil, {}} {
		if checkDeclaredLabels(row, hello) == nil {
			t.Errorf("the new label was accepted for the row %v", row)
		}
	}
}
