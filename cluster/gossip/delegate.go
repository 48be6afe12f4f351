package gossip

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/orrery-io/orrery/cluster/port"
	"github.com/orrery-io/orrery/internal/obs"
)

// delegate implements memberlist's callbacks. memberlist holds its locks while it calls most of
// these callbacks. A callback must therefore not block or call back into memberlist.
type delegate struct{ g *Gossip }

var (
	_ memberlist.Delegate      = delegate{}
	_ memberlist.EventDelegate = delegate{}
	_ memberlist.AliveDelegate = delegate{}
	_ memberlist.MergeDelegate = delegate{}
)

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
func (d delegate) NotifyAlive(n *memberlist.Node) error {
	if n.Name == d.g.incarnationName {
		return nil
	}
	m, err := decodeWireMeta(n.Meta)
	if err != nil {
		return err
	}
	if localCluster := d.g.clusterID(); port.IsForeignCluster(localCluster, m.Meta.ClusterID) {
		d.g.rejectForeignNode(n, m.Meta.ClusterID)
		return foreignClusterError(localCluster, m.Meta.ClusterID)
	}
	return nil
}

// NotifyMerge implements memberlist.MergeDelegate. During a join, memberlist calls it with the
// nodes that the remote node knows. It fails the join if all the live nodes in that list belong to
// another cluster.
func (d delegate) NotifyMerge(nodes []*memberlist.Node) error {
	localCluster, foreignCluster, hasLocalPeer := d.g.clusterID(), "", false
	for _, n := range nodes {
		if n.Name == d.g.incarnationName || n.State != memberlist.StateAlive {
			continue
		}
		m, err := decodeWireMeta(n.Meta)
		if err != nil {
			continue
		}
		if !port.IsForeignCluster(localCluster, m.Meta.ClusterID) {
			hasLocalPeer = true
			continue
		}
		foreignCluster = m.Meta.ClusterID
		d.g.rejectForeignNode(n, foreignCluster)
	}
	if hasLocalPeer || foreignCluster == "" {
		return nil
	}
	return foreignClusterError(localCluster, foreignCluster)
}

func foreignClusterError(localCluster, remoteCluster string) error {
	return fmt.Errorf("the remote node belongs to cluster %s, but this node belongs to cluster %s; "+
		"check --join, and give each cluster its own key", remoteCluster, localCluster)
}

// memberlistLogger forwards memberlist's log messages to slog. It uses the debug level, because
// memberlist logs every step of a routine node failure. The gossip package writes its own log
// messages for the events that matter to operators.
type memberlistLogger struct {
	log *slog.Logger

	mu             sync.Mutex
	lastUDPWarning time.Time // time of the last warning about blocked UDP
}

// udpWarnInterval is the minimum time between warnings about blocked UDP.
const udpWarnInterval = 10 * time.Minute

// Write implements io.Writer for the standard library's logger.
func (l *memberlistLogger) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	for _, mark := range []string{"[DEBUG] ", "[INFO] ", "[WARN] ", "[ERR] ", "[ERROR] ", "memberlist: "} {
		text = strings.TrimPrefix(text, mark)
	}
	l.log.Debug("memberlist: " + text) //nolint:sloglint // the message comes from memberlist
	if strings.Contains(text, "over TCP but UDP probes failed") {
		l.warnUDP(text)
	}
	return len(line), nil
}

func (l *memberlistLogger) warnUDP(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.lastUDPWarning) < udpWarnInterval {
		return
	}
	l.lastUDPWarning = time.Now()
	var name string
	_, _ = fmt.Sscanf(text, "Was able to connect to %s over TCP", &name)
	node, _ := parseIncarnationName(name)
	l.log.Warn("UDP packets do not reach another node; falling back to TCP, which spreads changes slowly; open the cluster port for UDP", obs.Node(node))
}
