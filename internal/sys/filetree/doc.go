// Package filetree reads and writes files inside an [os.Root] for file transfers. The agent's file
// handlers and `orrery cp` both use it, so uploads and downloads follow the same rules.
//
// name.go encodes file names for JSON, read.go reads files, and write.go replaces them atomically.
package filetree
