// Package sockets is the interface through which a node listens and dials, so that tests can
// replace the network with package nettest.
package sockets
