// Package bundle collects the diagnostics for "orrery debug bundle".
//
// A bundle is meant to be shared, so it copies only the fields that an allowlist names. Never add a
// field that can hold an error message, a URL, or text from a client or an agent.
//
//	bundle.go     the archive and its manifest
//	nodes.go      finding and querying the nodes
//	allowlist.go  the allowlists for API responses and metrics
//	log.go        the allowlist for log files
package bundle
