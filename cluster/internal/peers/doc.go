// Package peers is how the nodes of a cluster ask each other: requests by name, whose bodies
// are JSON, so that versions that know more or less understand each other.
package peers
