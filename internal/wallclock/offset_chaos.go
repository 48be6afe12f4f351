//go:build chaos

package wallclock

import (
	"os"
	"strconv"
	"time"
)

// injectedOffset reads an offset in milliseconds from the file named by ORRERY_CHAOS_CLOCK. If the
// file is missing or invalid, the offset is zero.
func injectedOffset() time.Duration {
	text, _ := os.ReadFile(os.Getenv("ORRERY_CHAOS_CLOCK"))
	millis, _ := strconv.Atoi(string(text))
	return time.Duration(millis) * time.Millisecond
}
