// Package notify wakes all goroutines that wait for a change. It consists of [Broadcaster], in
// broadcaster.go.
package notify
