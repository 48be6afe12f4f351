package wire_test

import (
	"encoding/json"
	"testing"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// The JSON form of a Nodes message must match the one shown in docs/reference/agent-protocol.md.
func TestNodesMessageMatchesDocs(t *testing.T) {
	got, err := json.Marshal(wire.Message{Nodes: &wire.NodeURLs{URLs: []string{"http://a"}}})
	if err != nil || string(got) != `{"nodes":{"nodes":["http://a"]}}` {
		t.Errorf("got %s, %v; want the documented form", got, err)
	}
}
