//go:build race

package cluster

// raceDetector is true if the race detector is enabled. Tests then skip address changes, because an
// address change triggers a harmless data race in Raft v1.8. Raft overwrites the follower's ID with
// the same value while updateLastAppended (replication.go) reads it.
const raceDetector = true
