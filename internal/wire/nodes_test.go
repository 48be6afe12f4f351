package wire_test

import (
	"encoding/json"
	"testing"

	"github.com/orrery-io/orrery/internal/wire"
)

// TestNodes_as_documented: docs/agent-protocol.md shows the message in this form.
func TestNodes_as_documented(t *testing.T) {
	got, err := json.Marshal(wire.Message{Nodes: &wire.Nodes{Nodes: []string{"http://a"}}})
	if err != nil || string(got) != `{"nodes":{"nodes":["http://a"]}}` {
		t.Errorf("%s, %v", got, err)
	}
}
