// Package access decides who may do what.
//
// Whoever asks for something is a [Principal], and everything that can be asked for needs
// one [Permission]: each route of the API names its own. [Principal.May] alone puts the two
// together. It is a function of its arguments, asked before anything is done or handed to
// another node, and it refuses what nobody has allowed: a route that names no permission
// can be used by nobody.
//
// Today there are no roles: a token allows everything, and so does being on the machine of
// a node that has no tokens.
package access
