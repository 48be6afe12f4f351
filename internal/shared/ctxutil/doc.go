// Package ctxutil provides a reader and a sleep function that stop when a context is cancelled.
package ctxutil
