// Package coalesce gathers small writes to a connection into large ones, as TCP_CORK does.
//
// The side of a WebSocket that has dialed masks what it sends, and the library does that in a buffer of
// 4 KiB: a frame of 128 KiB would be 32 system calls, each of which wakes the other side.
package coalesce
