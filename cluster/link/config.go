package link

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Config configures a Mesh. NodeID, Dial, Listener and PeerID are required. Zero sizes
// and durations select the defaults.
type Config struct {
	// NodeID is this node's ID.
	NodeID string
	// Dial connects to another node's mesh and must verify that node's identity.
	Dial func(ctx context.Context, node string) (net.Conn, error)
	// Listener accepts connections from other nodes. Run closes it.
	Listener net.Listener
	// PeerID returns the node ID of the remote end of an accepted connection.
	PeerID func(net.Conn) string
	// Log receives log messages. Nil discards them.
	Log *slog.Logger
	// Registerer registers the metrics. It may be nil.
	Registerer prometheus.Registerer

	// MaxSendQueueBytes limits the size of each connection's send queue; 64 MiB by default.
	MaxSendQueueBytes int
	// MaxActiveRequestsPerPeer limits how many requests and streams from one peer are served
	// concurrently for each method, so that long streams cannot displace other requests.
	// The default is 16,384. MaxActiveRequestBytes limits the total size of their
	// request bodies. The default is 128 MiB.
	MaxActiveRequestsPerPeer, MaxActiveRequestBytes int
	// HeartbeatInterval is the longest that a connection goes without sending a message. The
	// default is one second. If a connection receives nothing for HeartbeatTimeout, it is closed.
	// HeartbeatTimeout defaults to three times HeartbeatInterval.
	HeartbeatInterval, HeartbeatTimeout time.Duration
}

const (
	// maxMessageBytes limits the size of one message body. It must be the same on all nodes.
	maxMessageBytes = 8 << 20
	// streamWindowBytes is the flow-control window of a stream: the number of bytes that
	// may be sent but not yet consumed by the reader. A single item may exceed the window.
	streamWindowBytes = 256 << 10
	// dialTimeout limits one connection attempt.
	dialTimeout = 5 * time.Second
	// minBackoff and maxBackoff are the shortest and longest delay between connection attempts.
	minBackoff, maxBackoff = 50 * time.Millisecond, 2 * time.Second
)

func (c Config) withDefaults() Config {
	c.Log = obs.OrDiscard(c.Log)
	c.MaxSendQueueBytes = cmp.Or(c.MaxSendQueueBytes, 64<<20)
	c.MaxActiveRequestsPerPeer = cmp.Or(c.MaxActiveRequestsPerPeer, 16<<10)
	c.MaxActiveRequestBytes = cmp.Or(c.MaxActiveRequestBytes, 128<<20)
	c.HeartbeatInterval = cmp.Or(c.HeartbeatInterval, time.Second)
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, 3*c.HeartbeatInterval)
	return c
}
