package simulation

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestEveryMatchingEventLeavesOneRunThroughFailovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const events, quota = 12, 3
		e := newEpisode(t, 0)
		e.startCluster(3)
		defer e.stop()
		send := func(method, path, body string) {
			e.execute(operation{MethodOrAction: method, Path: path, Body: body, MustSucceed: true})
		}
		send(http.MethodPut, "/v1/workflows/ship", `{"workflow": "ship", "input": {"order": {"type": "integer"}}, "steps": [{"delay": "1h"}],
			"triggers": [{"event": {"type": "order.paid"}, "input": {"order": "${{ event.data }}"}}]}`)
		send(http.MethodPut, "/v1/namespaces/default/quotas", fmt.Sprintf(`{"unfinished_runs": %d}`, quota))

		for i := range events {
			send(http.MethodPost, "/v1/events", `{"type": "order.paid", "data": `+[]string{"7", `"invalid"`}[i%2]+`}`)
			if i%5 == 4 { // the leader crashes before it has saved its position in the feed
				e.execute(operation{MethodOrAction: doCrash})
				e.heal()
			}
		}
		time.Sleep(time.Minute)

		var list struct {
			Runs []struct{ Error struct{ Kind string } }
		}
		e.get("default", "/v1/runs", &list)
		got := stateCounts{}
		for _, run := range list.Runs {
			got[run.Error.Kind]++
		}
		e.compareCounts("error kinds", got, stateCounts{"": quota, "invalid_event": events / 2, "quota_exceeded": events/2 - quota})
		e.checkState()
	})
}
