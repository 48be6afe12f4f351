// Package blocking limits how long a caller waits for a call that cannot be cancelled, such as a
// file operation on a hung network file system. After the timeout, the call keeps running in its
// own goroutine, and the caller continues.
package blocking
