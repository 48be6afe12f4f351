// Package filewatch implements `orrery agent start --watch`. It emits an event for each file in a
// directory tree that has appeared or changed, after the file has stopped changing.
//
// It finds changes by scanning the tree periodically, which also works on network file systems and
// misses nothing when a notification queue overflows. On Linux, inotify only delays the event for a
// file whose writer still has it open.
//
// # Files
//
//   - watcher.go: scans the tree and emits the events.
//   - writers_linux.go: tracks the files that are open for writing.
//   - lease_linux.go: checks for a writer whose events are missing or ambiguous.
//   - history.go: saves the reported files across restarts.
package filewatch
