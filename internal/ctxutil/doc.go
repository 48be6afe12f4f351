// Package ctxutil provides a reader and a sleep function that stop when a context is canceled.
package ctxutil
