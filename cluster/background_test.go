package cluster

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestBackgroundProposalsDoNotCrowdOutClients(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const entryItems, services, each = 10, 5, 100
		n, _, release := startWithBlockedApply(t, Config{MaxEntryItems: entryItems})
		var outcomes []<-chan proposeResult
		for i := range services {
			var items []command.Item
			for _, p := range numberedPayloads(1+i*each, (i+1)*each) {
				items = append(items, newSubmitItem(p))
			}
			outcome := make(chan proposeResult, 1)
			go func() {
				results, err := n.ProposeBackground(t.Context(), items...)
				outcome <- proposeResult{results, err}
			}()
			outcomes = append(outcomes, outcome)
		}
		n.awaitQueued(t, 2*entryItems)
		client := n.proposeAsync(t.Context(), newSubmitItem("client"))
		n.awaitQueued(t, 2*entryItems+1)
		release()
		if result := <-client; result.err != nil {
			t.Fatal(result.err)
		}
		for _, ch := range outcomes {
			result := <-ch
			if result.err != nil || len(result.results) != each || !slices.IsSortedFunc(result.results, func(a, b command.Result) int { return int(a.Job - b.Job) }) {
				t.Errorf("background proposal returned %+v, want all of its jobs in order", result)
			}
		}
		if at := slices.Index(n.machine.JobPayloads(), "client"); at != 1+2*entryItems {
			t.Errorf("the client's job is at position %d, want it after two background entries", at)
		}
	})
}
