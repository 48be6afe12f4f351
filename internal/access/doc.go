// Package access decides which requests a client may make.
//
// Every client is a [Principal], and every API route requires one [Permission]. Before a request is
// served or forwarded, [Principal.HasPermission] checks that the client has the route's permission.
// The check depends only on its arguments. It denies access by default, so nobody can use a route
// that declares no permission.
//
// There are no roles yet. A valid token grants every permission. On a node that has no tokens,
// every local client has every permission.
package access
