package link

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Config configures a Mesh. NodeID and at least one of Dial and Listener are required. Zero sizes
// and durations select the defaults.
type Config struct {
	// NodeID is this node's ID.
	NodeID string
	// Dial connects to another node's mesh and must verify that node's identity. If it is nil, no
	// other node can be reached.
	Dial func(ctx context.Context, node string) (net.Conn, error)
	// Listener accepts connections from other nodes. Run closes it. It may be nil.
	Listener net.Listener
	// PeerID returns the node ID of the remote end of an accepted connection. If it returns "", the
	// connection is rejected.
	PeerID func(net.Conn) string
	// Log receives log messages. Nil discards them.
	Log *slog.Logger
	// Registerer registers the metrics. It may be nil.
	Registerer prometheus.Registerer

	// MaxMessageBytes limits the size of one message body; 8 MiB by default. It must be the same on
	// all nodes.
	MaxMessageBytes int
	// MaxSendQueueBytes limits the size of each connection's send queue; 64 MiB by default.
	MaxSendQueueBytes int
	// MaxActiveRequestsPerPeer limits how many requests and streams from one peer are served
	// concurrently. The default is 16,384. MaxActiveRequestBytes limits the total size of their
	// request bodies. The default is 128 MiB.
	MaxActiveRequestsPerPeer, MaxActiveRequestBytes int
	// StreamWindowBytes is the initial flow-control window of a stream: the number of bytes that
	// may be sent but not yet consumed by the reader. The default is 256 KiB. A single item may
	// exceed the window.
	//
	// If a reader is fast, its window grows to at most eight times StreamWindowBytes.
	// MaxExtraWindowBytes limits the combined growth of all windows. The default is 64 MiB.
	StreamWindowBytes, MaxExtraWindowBytes int
	// HeartbeatInterval is the longest that a connection goes without sending a message. The
	// default is one second. If a connection receives nothing for HeartbeatTimeout, it is closed.
	// HeartbeatTimeout defaults to three times HeartbeatInterval.
	HeartbeatInterval, HeartbeatTimeout time.Duration
	// DialTimeout limits one connection attempt; 5 s by default.
	DialTimeout time.Duration
	// MinBackoff and MaxBackoff are the shortest and longest delay between connection attempts. The
	// defaults are 50ms and 2s.
	MinBackoff, MaxBackoff time.Duration
	// IdleTimeout is how long an unused connection stays open. The default is one minute.
	// Connections that were requested with Mesh.Connect stay open even when they are unused.
	IdleTimeout time.Duration
}

func (c Config) withDefaults() Config {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.PeerID == nil {
		c.PeerID = func(net.Conn) string { return "" }
	}
	c.MaxMessageBytes = cmp.Or(c.MaxMessageBytes, 8<<20)
	c.MaxSendQueueBytes = cmp.Or(c.MaxSendQueueBytes, 64<<20)
	c.MaxActiveRequestsPerPeer = cmp.Or(c.MaxActiveRequestsPerPeer, 16<<10)
	c.MaxActiveRequestBytes = cmp.Or(c.MaxActiveRequestBytes, 128<<20)
	c.StreamWindowBytes = cmp.Or(c.StreamWindowBytes, 256<<10)
	c.MaxExtraWindowBytes = cmp.Or(c.MaxExtraWindowBytes, 64<<20)
	c.HeartbeatInterval = cmp.Or(c.HeartbeatInterval, time.Second)
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, 3*c.HeartbeatInterval)
	c.DialTimeout = cmp.Or(c.DialTimeout, 5*time.Second)
	c.MinBackoff = cmp.Or(c.MinBackoff, 50*time.Millisecond)
	c.MaxBackoff = cmp.Or(c.MaxBackoff, 2*time.Second)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, time.Minute)
	return c
}
