package transporttest

import (
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// SlowReader is an io.Reader that returns the bytes in Chunk repeatedly, ChunksLeft times in total.
// It sleeps for DelayPerChunk before each repetition. If BlockEOFUntil is not nil, it then waits
// for that channel to close before it returns io.EOF.
type SlowReader struct {
	ChunksLeft      int
	Chunk           []byte
	DelayPerChunk   time.Duration
	BlockEOFUntil   <-chan struct{}
	unreadChunkTail []byte
}

// Read implements io.Reader.
func (r *SlowReader) Read(b []byte) (int, error) {
	if len(r.unreadChunkTail) > 0 {
		n := copy(b, r.unreadChunkTail)
		r.unreadChunkTail = r.unreadChunkTail[n:]
		return n, nil
	}

	if r.ChunksLeft == 0 {
		if r.BlockEOFUntil != nil {
			<-r.BlockEOFUntil
		}
		return 0, io.EOF
	}

	r.ChunksLeft--
	time.Sleep(r.DelayPerChunk)
	n := copy(b, r.Chunk)
	r.unreadChunkTail = r.Chunk[n:]
	return n, nil
}

// RPCHeader returns the header of a request from node id.
func RPCHeader(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id)}
}

// InstallSnapshotRequest returns a request to install a snapshot of a cluster with the voters n1,
// n2 and n3.
func InstallSnapshotRequest(from string, term uint64, size int64) *raft.InstallSnapshotRequest {
	conf := raft.Configuration{Servers: []raft.Server{
		{Suffrage: raft.Voter, ID: "n1", Address: "n1"},
		{Suffrage: raft.Voter, ID: "n2", Address: "n2"},
		{Suffrage: raft.Voter, ID: "n3", Address: "n3"},
	}}
	return &raft.InstallSnapshotRequest{
		RPCHeader:          RPCHeader(from),
		SnapshotVersion:    raft.SnapshotVersionMax,
		Term:               term,
		Leader:             []byte(from),
		LastLogIndex:       100,
		LastLogTerm:        term,
		Configuration:      raft.EncodeConfiguration(conf),
		ConfigurationIndex: 1,
		Size:               size,
	}
}
