//go:build !chaos

package wallclock

import "time"

func injectedOffset() time.Duration { return 0 }
