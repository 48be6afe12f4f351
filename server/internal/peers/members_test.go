package peers

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cluster/gossip"
)

func TestURLsForAgents(t *testing.T) {
	// The states are those of the members a and b, and of the nonmember c.
	for states, want := range map[string]string{
		"alive alive alive":             "abc",
		"alive dead dead":               "a",
		"alive draining dead":           "a",
		"dead dead dead":                "ab",
		"undecided undecided undecided": "ab",
	} {
		var peers []gossip.Peer
		for i, state := range strings.Fields(states) {
			id := "abc"[i : i+1]
			meta := gossip.Meta{HTTPAddress: id, Draining: state == "draining", BootstrapUndecided: state == "undecided"}
			peers = append(peers, gossip.Peer{NodeID: id, Alive: state != "dead", Meta: meta})
		}
		if got := strings.Join(urlsForAgents(peers, []string{"a", "b"}), ""); got != want {
			t.Errorf("%s: got %q, want %q", states, got, want)
		}
	}
}
