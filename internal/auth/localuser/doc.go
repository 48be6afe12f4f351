// Package localuser decides who may use a node that has no token file: the node's own user and root,
// but no proxy and no other account of the machine.
package localuser
