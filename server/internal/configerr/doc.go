// Package configerr creates the errors that match server.ErrConfig, for the packages that
// validate parts of a node's configuration.
package configerr
