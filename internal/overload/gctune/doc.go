// Package gctune adapts Go's garbage collector to a node's memory budget. It also releases unused
// memory to the operating system when the node becomes idle.
package gctune
