package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// Raft's own keys in the stable store.
var (
	KeyCurrentTerm  = []byte("CurrentTerm")
	KeyLastVoteTerm = []byte("LastVoteTerm")
)

// What a node remembers beside its log, in the same store.
var (
	// KeyNodeID is the id of the node whose log it is. Terms and indexes of two young
	// clusters are alike: without it, a log that was put into another node's folder
	// would be applied there.
	KeyNodeID = []byte("OrreryNode")
	// KeyWasMember is set as soon as this node has seen itself among the members.
	KeyWasMember = []byte("OrreryMember")
	// KeyRemovedFromCluster holds the id of the cluster that has removed this node.
	KeyRemovedFromCluster = []byte("OrreryRemoved")
	// KeyHighestMarkerIndex is the highest marker that the database of this folder has had. A
	// database whose marker is below it was lost or put back.
	KeyHighestMarkerIndex = []byte("OrreryMarker")
	// KeyMarkerTerm is the term of KeyHighestMarkerIndex, or of a later marker.
	KeyMarkerTerm = []byte("OrreryMarkerTerm")
	// KeyInstalledSnapshotIndex is the applied index of the database that was installed last: up
	// to there the log may be shorter than the database. While an install is under
	// way it is the largest number.
	KeyInstalledSnapshotIndex = []byte("OrreryInstalled")
	// KeyVoteFloor is the vote floor: term and index.
	KeyVoteFloor = []byte("OrreryVoteFloor")
	// KeyRaftConfiguration is the newest configuration of the cluster that a marker had.
	KeyRaftConfiguration = []byte("OrreryServers")
	// KeyPendingRestore has the marker and the size of the backup that this node has restored as
	// the leader and that no majority is known to have; nothing of that length means none.
	KeyPendingRestore = []byte("OrreryRestored")
	// KeyDiscardDatabase is 1 when the database is not what the cluster has agreed on.
	KeyDiscardDatabase = []byte("OrreryDiscard")
	// KeyResyncCount counts how often this node has diverged from the majority.
	KeyResyncCount = []byte("OrreryResyncs")
)

// Uint64OrZero reads a value that may be missing, which is zero.
func (s *Store) Uint64OrZero(key []byte) (uint64, error) {
	v, err := s.backend.GetUint64(key)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read the log's key %s: %w", key, err)
	}
	return v, nil
}

// StringOrEmpty returns what the stable store has under key, "" for nothing.
func (s *Store) StringOrEmpty(key []byte) (string, error) {
	b, err := s.backend.Get(key)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read the log's key %s: %w", key, err)
	}
	return string(b), nil
}

// VoteFloor returns the vote floor, zero when there is none.
func (s *Store) VoteFloor() (Position, error) {
	b, err := s.backend.Get(KeyVoteFloor)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) || err == nil && len(b) == 0 {
		return Position{}, nil
	}
	if err == nil && len(b) != 16 {
		err = errors.New("it is damaged")
	}
	if err != nil {
		return Position{}, fmt.Errorf("read the log's key %s: %w", KeyVoteFloor, err)
	}
	return Position{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}, nil
}

// SetVoteFloor remembers the vote floor.
func (s *Store) SetVoteFloor(p Position) error {
	b := binary.BigEndian.AppendUint64(nil, p.Term)
	return s.Set(KeyVoteFloor, binary.BigEndian.AppendUint64(b, p.Index))
}

// LatestRaftConfiguration returns the newest configuration of the cluster that the log knows,
// nil when it knows none.
func (s *Store) LatestRaftConfiguration() ([]byte, error) {
	first, err := s.backend.FirstIndex()
	if err != nil {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	last, err := s.backend.LastIndex()
	if err != nil {
		return nil, fmt.Errorf("read the log: %w", err)
	}
	for i := last; i >= first && i > 0; i-- {
		var l raft.Log
		if err := s.backend.GetLog(i, &l); err != nil {
			return nil, &CorruptionError{fmt.Errorf("read entry %d of the log: %w", i, err)}
		}
		if l.Type == raft.LogConfiguration {
			return l.Data, nil
		}
	}
	b, err := s.backend.Get(KeyRaftConfiguration)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the log's key %s: %w", KeyRaftConfiguration, err)
	}
	return b, nil
}

// SetPendingRestore notes down a backup under KeyPendingRestore.
func (s *Store) SetPendingRestore(marker uint64, size int64) error {
	b := binary.BigEndian.AppendUint64(nil, marker)
	return s.Set(KeyPendingRestore, binary.BigEndian.AppendUint64(b, uint64(size))) //nolint:gosec // not negative
}

// PendingRestore returns what SetPendingRestore has noted down, zero when it was confirmed since.
func (s *Store) PendingRestore() (marker uint64, size int64) {
	b, err := s.backend.Get(KeyPendingRestore)
	if err != nil || len(b) != 16 {
		return 0, 0
	}
	return binary.BigEndian.Uint64(b), int64(binary.BigEndian.Uint64(b[8:])) //nolint:gosec // a size
}
