// Package filewatch implements `orrery agent start --watch`. It emits an event for each file in a
// directory tree that has appeared or changed, after the file has stopped changing.
//
// It scans the tree periodically instead of using notifications from the operating system. A scan
// also works on network file systems, and has no notification queue that can overflow.
package filewatch
