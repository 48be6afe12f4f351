package simulation

import (
	"net/http"
	"strconv"
)

// readCheckInterval is the number of operations between two calls of checkReads.
const readCheckInterval = 4

// checkReads asserts guarantee 6 on every running node, without delaying the episode. A client may have
// written, read or been dispatched any entry that some node has applied. A default read must therefore
// include all of those entries, or be marked as stale.
func (e *episode) checkReads() {
	if len(e.nodes) == 1 {
		return
	}
	want := e.log.lastIndex()
	for _, p := range e.running() {
		url := p.node.url() + "/v1/jobs?limit=1&brief=true"
		e.asyncRequestWG.Go(func() {
			resp, err := e.client.Get(url)
			if err != nil {
				return // the node stopped
			}
			defer resp.Body.Close()
			got, _ := strconv.ParseUint(resp.Header.Get("Orrery-Index"), 10, 64)
			if resp.StatusCode == http.StatusOK && resp.Header.Get("Orrery-Stale") == "" && got < want {
				e.failf("guarantee 6: %s returned index %d after entry %d was applied, and is not marked as stale", url, got, want)
			}
		})
	}
}
