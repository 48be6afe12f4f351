package agentconn

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestOversizedHelloIsRejected(t *testing.T) {
	t.Parallel()
	h := &wire.Hello{ProtocolVersion: wire.ProtocolVersion, ID: "a", Slots: 1}
	for i := range maxCapabilities {
		h.Capabilities = append(h.Capabilities, job.Capability{Type: fmt.Sprintf("t%d", i), Version: strings.Repeat("v", 60)})
	}
	h.TrustedCAs = make([]string, 1000)
	if r := validateHello(h); r != nil || h.TrustedCAs != nil {
		t.Fatalf("hello within the size limit was rejected, or kept too many CAs: %+v", r)
	}
	for i := range h.Capabilities {
		h.Capabilities[i].Version = strings.Repeat("v", job.MaxVersionBytes)
	}
	if r := validateHello(h); r == nil || !strings.Contains(r.reason, "the limit is 65536") {
		t.Fatalf("hello of %d bytes: got %+v, want a size limit error", helloIdentityBytes(h), r)
	}
}

func TestLargeFrameBeforeHelloReservesMemory(t *testing.T) {
	t.Parallel()
	s := &session{hub: New(Config{})}
	if _, err := s.readFrameBytes(strings.NewReader(strings.Repeat(" ", 1<<20)), nil); err != nil {
		t.Fatal(err)
	}
	if len(s.hub.largeFrames) != 1 {
		t.Error("a 1 MiB frame does not count as a large frame")
	}
}
