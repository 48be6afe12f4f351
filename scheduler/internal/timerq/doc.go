// Package timerq is a priority queue of deadlines that one goroutine serves.
//
// Times are durations on a monotonic clock that the caller chooses. The package has no goroutines
// and calls nothing when a timer expires. timerq.go contains the whole package.
package timerq
