// Package chanutil provides helpers for channels that wake up a goroutine or act as a semaphore.
package chanutil
