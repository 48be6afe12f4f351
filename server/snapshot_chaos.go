//go:build chaos

package server

import (
	"os"
	"strconv"
)

func init() {
	chaosSnapshotThreshold, _ = strconv.ParseInt(os.Getenv("ORRERY_CHAOS_SNAPSHOT_BYTES"), 10, 64)
	chaosMaxRetainedLog, _ = strconv.ParseInt(os.Getenv("ORRERY_CHAOS_RETAINED_BYTES"), 10, 64)
}
