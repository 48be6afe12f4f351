// Package coalesce combines small writes to a WebSocket connection into large writes.
//
// A WebSocket client must mask its outgoing frames. The WebSocket library does the masking in a 4
// KiB buffer, and so writes 4 KiB at a time. Without this package, a 128 KiB frame takes 32 system
// calls, and each call wakes the peer.
package coalesce
