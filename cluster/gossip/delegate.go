package gossip

import (
	"log/slog"
	"strings"
	"sync"

	"github.com/hashicorp/memberlist"

	"github.com/orrery-io/orrery/cluster/port"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// delegate implements memberlist's callbacks. memberlist holds its locks while it calls most of
// these callbacks. A callback must therefore not block or call back into memberlist.
type delegate struct{ g *Gossip }

// NodeMeta implements memberlist.Delegate.
func (d delegate) NodeMeta(int) []byte { return *d.g.encodedMeta.Load() }

// NotifyMsg implements memberlist.Delegate.
func (delegate) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (delegate) MergeRemoteState([]byte, bool) {}

// NotifyJoin implements memberlist.EventDelegate.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.g.onPeerEvent(n, true) }

// NotifyUpdate implements memberlist.EventDelegate.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.g.onPeerEvent(n, true) }

// NotifyLeave implements memberlist.EventDelegate.
func (d delegate) NotifyLeave(n *memberlist.Node) { d.g.onPeerEvent(n, false) }

// NotifyAlive implements memberlist.AliveDelegate. It rejects nodes of other clusters.
func (d delegate) NotifyAlive(node *memberlist.Node) error {
	if node.Name == d.g.incarnationName {
		return nil
	}

	wire, err := decodeWireMeta(node.Meta)
	if err != nil {
		return err
	}
	if localCluster := d.g.clusterID(); port.IsForeignCluster(localCluster, wire.Meta.ClusterID) {
		d.g.rejectForeignNode(node, wire.Meta.ClusterID)
		return port.ErrForeignCluster
	}
	return nil
}

// memberlistLogger forwards memberlist's log messages to slog. It uses the debug level, because
// memberlist logs every step of a routine node failure. The gossip package writes its own log
// messages for the events that matter to operators.
type memberlistLogger struct {
	log *slog.Logger

	udpWarning sync.Once
}

// Write implements io.Writer for the standard library's logger.
func (l *memberlistLogger) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	l.log.Debug(text) //nolint:sloglint // the message comes from memberlist
	if strings.Contains(text, "over TCP but UDP probes failed") {
		l.udpWarning.Do(func() {
			l.log.Warn("UDP packets do not reach another node; falling back to TCP, which spreads changes slowly; open the cluster port for UDP",
				obs.Reason(text))
		})
	}
	return len(line), nil
}
