// Package access decides which requests a client may make.
//
// Every client is a [Principal], and every API route requires one [Permission]. [Principal.HasPermission]
// compares the two before the request is served or forwarded. It depends only on its arguments and denies
// by default, so a route without a permission is unusable.
//
// There are no roles yet. A valid token grants every permission, and so does local access to a node that
// has no tokens.
package access
