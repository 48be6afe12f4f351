// Package blocking bounds the wait for calls that cannot be cancelled, such as file operations on
// a hung network file system. The call keeps running in its own goroutine, and the caller continues.
package blocking
