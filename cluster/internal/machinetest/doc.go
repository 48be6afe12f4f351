// Package machinetest provides an in-memory implementation of cluster.Machine for tests.
package machinetest
