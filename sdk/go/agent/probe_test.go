package agent

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// TestProbeLeaderless has the cases in which an agent must leave; server.TestCallsWorkWithoutQuorum has one that stays.
func TestProbeLeaderless(t *testing.T) {
	node := func(status int, code string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"code":%q}`, code)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	for name, addrs := range map[string][]string{
		"its node is cut off from the others": {node(503, "no_leader"), node(200, "")},
		"its node is being drained":           {node(503, "draining")},
		"nobody answers":                      {"http://127.0.0.1:1"},
	} {
		if a := (&Agent{nodeAddrs: newNodeList(addrs)}); a.probeLeaderless(t.Context()) {
			t.Errorf("%s: the agent stays", name)
		}
	}
}
