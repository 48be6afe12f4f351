// Package namespaceapi serves namespaces and their retention policies, in namespaces.go.
package namespaceapi
