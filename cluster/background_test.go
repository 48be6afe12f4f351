package cluster

import (
	"slices"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestBackgroundProposalsDoNotCrowdOutClients(t *testing.T) {
	t.Parallel()
	const entryItems, services, each = 10, 5, 100
	r, _, release := startWithBlockedApply(t, Config{MaxEntryItems: entryItems})
	var outcomes []<-chan proposeResult
	for i := range services {
		var items []command.Item
		for _, p := range numberedPayloads(1+i*each, (i+1)*each) {
			items = append(items, newSubmitItem(p))
		}
		outcomes = append(outcomes, r.proposeAsync(WithBackgroundPriority(t.Context()), items...))
	}
	r.awaitQueued(t, 2*entryItems)
	client := r.proposeAsync(t.Context(), newSubmitItem("client"))
	r.awaitQueued(t, 2*entryItems+1)
	release()
	if o := <-client; o.err != nil {
		t.Fatal(o.err)
	}
	for _, ch := range outcomes {
		o := <-ch
		if o.err != nil || len(o.results) != each || !slices.IsSortedFunc(o.results, func(a, b command.Result) int { return int(a.Job - b.Job) }) {
			t.Errorf("background call: %+v", o)
		}
	}
	if at := slices.Index(r.machine.JobPayloads(), "client"); at != 1+2*entryItems {
		t.Errorf("the client's job is at position %d, want it after two background entries", at)
	}
}
