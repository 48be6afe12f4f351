// Package chanutil provides a helper for channels that wake up a goroutine.
package chanutil
