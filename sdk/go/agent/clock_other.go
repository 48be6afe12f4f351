//go:build !linux

package agent

import "time"

// totalSuspendedTime is not known here: a lease may be thought to last longer by the time
// for which the machine sleeps.
func totalSuspendedTime() time.Duration { return 0 }
