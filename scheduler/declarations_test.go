package scheduler

import (
	"testing"

	"github.com/orrery-io/orrery/scheduler/internal/census"
)

func TestOnlyIdleAgentsWaitForTheCensus(t *testing.T) {
	t.Parallel()
	d := newDeclarationState()
	a := &agent{program: census.Program{Digest: "new"}}
	var welcomes int
	welcome := func(*deferredEffects) { welcomes++ }

	d.afterCount(a, nil, welcome)
	if welcomes != 0 {
		t.Fatal("an idle agent was welcomed before its declarations were counted")
	}

	a.attempts = []*attempt{new(attempt)}
	d.afterCount(a, nil, welcome)
	if welcomes != 1 {
		t.Fatal("an agent with an attempt waits for the census")
	}
}
