// Package reload reads configuration files again while a node runs: on request (SIGHUP) and, for
// some files, by polling. A file that is invalid or does not respond leaves the previous value in
// effect. All of it is in reload.go.
package reload
