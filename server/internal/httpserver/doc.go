// Package httpserver opens and serves a node's HTTP ports. The handlers are in package httpapi.
//
// The main files are:
//
//	listen.go   the security rules for the listening address, connection metrics, the advertised URL
//	serve.go    timeouts, TLS and graceful shutdown
//	proxies.go  the address of a client behind a trusted proxy
//	profile.go  the pprof port
package httpserver
