package agentconn

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/wire"
)

// TestOversizedHelloIsRejected has an agent say more of itself than is kept.
func TestOversizedHelloIsRejected(t *testing.T) {
	t.Parallel()
	h := &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: "a", Slots: 1}
	for i := range maxCapabilities {
		h.Capabilities = append(h.Capabilities, job.Capability{Type: fmt.Sprintf("t%d", i), Version: strings.Repeat("v", 60)})
	}
	if r := validateHello(h); r != nil {
		t.Fatalf("a hello within the bound ends with %+v", r)
	}
	for i := range h.Capabilities {
		h.Capabilities[i].Version = strings.Repeat("v", maxVersionBytes)
	}
	if r := validateHello(h); r == nil || !strings.Contains(r.reason, "the limit is 65536") {
		t.Fatalf("a hello of %d bytes ends with %+v", helloIdentityBytes(h), r)
	}
}

func TestLargeFrameBeforeHelloReservesMemory(t *testing.T) {
	t.Parallel()
	pool := memory.NewPool("in", 8<<20)
	s := &session{hub: New(Config{InboundMemory: pool})}
	if _, err := s.readFrameBytes(t.Context(), strings.NewReader(strings.Repeat(" ", 1<<20)), nil); err != nil {
		t.Fatal(err)
	}
	if pool.UsedBytes() < 1<<20 {
		t.Errorf("a frame of 1 MiB is charged %d bytes", pool.UsedBytes())
	}
}
