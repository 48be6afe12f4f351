package scheduler

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

func TestAttemptFreesItsSlotBeforeItsLimit(t *testing.T) {
	t.Parallel()
	m := newTestMatcher()
	tb, a := newAttemptTable(timerq.New(), m), addDefaultAgent(m, "a", 1)
	spec := model.Spec{Concurrency: []job.Concurrency{{Key: "db", Limit: 1}}}
	att := tb.add(a, testJob(1, spec))
	m.credits.updateAvailability(a)
	m.readyGroups.addJob(testJob(2, spec))

	if tb.freeSlot(att); m.credits.availableCredit(a) != 1 {
		t.Error("the slot is not free")
	}
	wantMatches(t, m)
	if !tb.remove(att) || tb.remove(att) {
		t.Fatal("remove did not succeed exactly once")
	}
	tb.releaseConstraints(att)
	wantMatches(t, m, "2→a")
}

func TestAttemptIsOwnedByAgentAndFence(t *testing.T) {
	t.Parallel()
	m := newTestMatcher()
	tb, a, b := newAttemptTable(timerq.New(), m), addDefaultAgent(m, "a", 1), addDefaultAgent(m, "b", 1)
	att := tb.add(a, testJob(1, model.Spec{}))
	if tb.findOwnedByAgent(a, 1, att.fence) != att || tb.findOwnedByAgent(a, 1, att.fence+1) != nil || tb.findOwnedByAgent(b, 1, att.fence) != nil {
		t.Error("findOwnedByAgent did not require both the agent and the fencing token to match")
	}
}

func TestAttemptIsMissingOnlyIfItsDispatchWasSeen(t *testing.T) {
	t.Parallel()
	m := newTestMatcher()
	tb, a := newAttemptTable(timerq.New(), m), addDefaultAgent(m, "a", 1)
	att := tb.add(a, testJob(1, model.Spec{}))
	if tb.beginAssignedList(a); tb.provenMissingFromAgent(att, 100) {
		t.Error("attempt reported missing although its sequence number is unknown")
	}
	if att.dispatchSeq = 5; tb.provenMissingFromAgent(att, 4) || !tb.provenMissingFromAgent(att, 5) {
		t.Error("attempt must be reported missing only after the agent has seen its sequence number")
	}
	if tb.markListed(a, att); tb.provenMissingFromAgent(att, 5) {
		t.Error("attempt reported missing although the agent listed it")
	}
}
