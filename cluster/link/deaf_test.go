package link

import (
	"errors"
	"net"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

// TestDeaf has a node sent refusals that it never reads.
func TestDeaf(t *testing.T) {
	_, a, _ := pair(t, func(*Config) {})
	near, far := net.Pipe()
	defer func() { _ = far.Close() }()
	c := newConn(a, "b", nil, near, false)
	bound := max(a.cfg.QueueBytes, leastUrgent)
	for n := 0; n <= bound/overhead && c.why == nil; n++ {
		c.refuse(&message{Kind: request, ID: 1}, job.ErrClosed)
	}
	if !errors.Is(c.why, errDeaf) || c.size > bound {
		t.Fatalf("%d bytes are queued, the connection ended because of %v", c.size, c.why)
	}
}
