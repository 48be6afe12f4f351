package firstgc

import (
	"os"
	"runtime"
	"runtime/debug"
)

const startupGCPercent = 200

func init() { //nolint:gochecknoinits // main would be too late
	if os.Getenv("GOGC") == "" {
		// The new object is unreachable, so its cleanup runs after the first collection.
		runtime.AddCleanup(new(*byte), restore, debug.SetGCPercent(startupGCPercent))
	}
}

// restore sets GOGC back to percent, unless the command has chosen its own value.
func restore(percent int) {
	if chosen := debug.SetGCPercent(percent); chosen != startupGCPercent {
		debug.SetGCPercent(chosen)
	}
}
