//go:build !linux

package supervise

import "time"

// Claim always returns true on this platform, without taking a lock.
func (p *Pool) Claim(string, time.Duration) bool { return true }
