// Package notify wakes the goroutines that are waiting for a change: all of them with a [Broadcaster],
// or those that wait for one key with [Keyed].
package notify
