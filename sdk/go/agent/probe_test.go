package agent

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// TestProbeLeaderless checks that probeLeaderless returns false when the agent should disconnect
// from an unresponsive node. The opposite case, in which the agent stays connected, is covered by
// server.TestCallsWorkWithoutQuorum.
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
		"one node is partitioned from the others": {node(503, "no_leader"), node(200, "")},
		"the node is draining":                    {node(503, "draining")},
		"no node responds":                        {"http://127.0.0.1:1"},
	} {
		if a := (&Agent{nodeAddrs: newNodeList(addrs)}); a.probeLeaderless(t.Context()) {
			t.Errorf("%s: probeLeaderless returned true, want false", name)
		}
	}
}

func TestAgentSwitchesToNodeThatRespondedToProbe(t *testing.T) {
	ready := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer ready.Close()
	for range 20 { // the order of the addresses is random
		a := &Agent{nodeAddrs: newNodeList([]string{"http://localhost:1"})}
		a.nodeAddrs.nextAddr()
		a.nodeAddrs.replaceLearnedAddrs([]string{"http://127.0.0.1:1", ready.URL})
		a.probeLeaderless(t.Context())
		if got := a.nodeAddrs.nextAddr(); got != ready.URL {
			t.Fatalf("the agent switched to %s, which is another address of the failed node", got)
		}
		a.probeLeaderless(t.Context())
		if a.nodeAddrs.nextAddr() == ready.URL {
			t.Fatal("the agent returned to the node that is not acknowledging its heartbeats")
		}
	}
}
