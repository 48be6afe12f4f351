// Package seam declares the parts of a node that the simulation test replaces: consensus and the
// HTTP listener. It is internal so that they stay out of the public API of package server.
package seam
