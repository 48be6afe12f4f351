// Package secrets loads the credentials of a node's HTTP API and keeps them current.
//
// The main files are:
//
//	secrets.go      loading the API tokens and the certificate at startup
//	certificate.go  the reloadable TLS certificate and its metrics
//	keys.go         the keys that encrypt the secrets of namespaces
//	auto_tls.go     the certificate that is issued from the cluster key
package secrets
