package agent

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/internal/shared/nettest"
)

// TestProbeLeaderless checks that probeLeaderless returns false when the agent should disconnect
// from an unresponsive node. The opposite case, in which the agent stays connected, is covered by
// TestCallsWorkWithoutQuorum in server/featuretest.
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
			a.nodeAddrs.setAdvertised([]string{"http://127.0.0.1:1", ready.URL})
			a.probeLeaderless(t.Context())
			if got, _ := a.nextAddr(t.Context(), new(addrRound)); got != ready.URL {
				t.Fatalf("the agent switched to %s, which is another address of the failed node", got)
			}
			if got, _ := a.nextAddr(t.Context(), new(addrRound)); got != "http://localhost:1" {
				t.Fatalf("the next round started at %s instead of the configured address", got)
			}
		}
	})
}

func TestLostAddressIsLastOfTheConfigured(t *testing.T) {
	for range 100 { // the order is random
		nodes := newNodeList([]string{"http://a:1", "http://b:1", "http://c:1"})
		nodes.setAdvertised([]string{"http://a:1", "http://d:1"})
		nodes.moveToEnd("http://a:1")
		if got := nodes.takeFirstChoices(); len(got) != 3 || got[2] != "http://a:1" {
			t.Fatalf("got %v, want the configured addresses with http://a:1 last", got)
		}
	}
}
