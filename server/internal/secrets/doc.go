// Package secrets loads the credentials of a node's HTTP API and keeps them current.
//
// The main files are:
//
//	secrets.go      loading the API tokens and the certificate at startup
//	certificate.go  the reloadable TLS certificate and its metrics
//	webhook.go      the secrets that sign incoming webhooks
package secrets
