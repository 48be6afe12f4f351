package agent

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/internal/testing/nettest"
)

// TestProbeLeaderless checks that probeLeaderless returns false when the agent should disconnect
// from an unresponsive node. The opposite case, in which the agent stays connected, is covered by
// server.TestCallsWorkWithoutQuorum.
func TestProbeLeaderless(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nettest.New(1).Host("127.0.0.1")
		node := func(status int, code string) string {
			s := host.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(status)
				fmt.Fprintf(w, `{"code":%q}`, code)
			}))
			return s.URL
		}
		for name, addrs := range map[string][]string{
			"one node is partitioned from the others": {node(503, "no_leader"), node(200, "")},
			"the node is draining":                    {node(503, "draining")},
			"no node responds":                        {"http://127.0.0.1:1"},
		} {
			if a := (&Agent{cfg: Config{HTTP: host.HTTPClient()}, nodeAddrs: newNodeList(addrs)}); a.probeLeaderless(t.Context()) {
				t.Errorf("%s: probeLeaderless returned true, want false", name)
			}
		}
	})
}

func TestAgentSwitchesToNodeThatRespondedToProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ready := nettest.StartServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		for range 20 { // the order of the addresses is random
			a := &Agent{cfg: Config{HTTP: ready.Client()}, nodeAddrs: newNodeList([]string{"http://localhost:1"})}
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
	})
}

func TestCurrentNodeIsTriedLastAfterSeveralUpdates(t *testing.T) {
	for range 100 { // the order is random
		nodes := newNodeList([]string{"http://a:1"})
		current := nodes.nextAddr()
		nodes.replaceLearnedAddrs([]string{"http://b:1"})
		nodes.replaceLearnedAddrs([]string{"http://b:1", "http://c:1"})
		if first, second := nodes.nextAddr(), nodes.nextAddr(); first == current || second == current {
			t.Fatalf("the agent would return to %s before it has tried the others: %v", current, nodes.list())
		}
	}
}
