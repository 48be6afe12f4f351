package prerelease

import (
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/cluster/logstore"
)

// Log keeps a leader from sending the entries that it applied before it first ran version 0.2.0 or
// later. To Raft, they look compacted, so a follower that needs them gets a snapshot.
type Log struct {
	*logstore.Cache
	storedFloor uint64
	markerIndex func() uint64
	isLeader    func() bool
	hasLed      atomic.Bool
}

// OpenLog wraps the cache of a log store. At the node's first start, it stores the index of the snapshot
// marker as the send floor, so the marker must already have been advanced to the applied index.
func OpenLog(store *logstore.Store, cache *logstore.Cache, markerIndex func() uint64, isLeader func() bool) (*Log, error) {
	floor, err := store.Uint64OrZero(logstore.KeySendFloor)
	if err == nil && floor == 0 {
		floor = max(markerIndex(), 1)
		err = store.SetUint64(logstore.KeySendFloor, floor)
	}
	return &Log{Cache: cache, storedFloor: floor, markerIndex: markerIndex, isLeader: isLeader}, err
}

// SendFloor returns the oldest position from which a follower can catch up without a snapshot. It is
// never past the snapshot marker, which moves back if the node resynchronizes.
func (l *Log) SendFloor() uint64 { return min(l.storedFloor, l.markerIndex()) }

// GetLog implements raft.LogStore.
//
// A node that has just restarted may need an old entry's term, to accept entries that its leader resends.
// The floor therefore starts to apply when the node leads. It keeps applying afterward, because a deposed
// leader can send one more request.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	if !l.hasLed.Load() && l.isLeader() {
		l.hasLed.Store(true)
	}
	if l.hasLed.Load() && index < l.SendFloor() {
		return raft.ErrLogNotFound
	}
	return l.Cache.GetLog(index, entry)
}
