// Package chanutil provides helpers for channels that wake up a goroutine.
package chanutil
