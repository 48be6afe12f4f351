//go:build !unix

package fsm_test

import "time"

func cpuTime() time.Duration { return 0 }
