// Package logqueue keeps a slow, blocked or closed log destination from stopping the program.
//
// Lines wait in a bounded queue, and a separate goroutine writes them in order. When the queue is
// full, the oldest lines are dropped, so the lines that explain an exit are always kept. Dropped
// lines are counted, and reported in the log when the destination accepts writes again.
//
// queue.go has the queue, and handler.go the slog handler that feeds it.
package logqueue
