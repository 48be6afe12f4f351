// Package peers defines the interface for requests between nodes, and helpers for requests with
// JSON bodies. JSON lets nodes of different versions ignore each other's unknown fields. Package
// link implements the interface.
package peers
