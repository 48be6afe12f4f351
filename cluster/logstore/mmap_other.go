//go:build !linux

package logstore

import raftboltdb "github.com/hashicorp/raft-boltdb/v2"

// withPageRelease returns s, because releasing mapped pages is implemented only on Linux.
func withPageRelease(s *raftboltdb.BoltStore) Backend { return s }
