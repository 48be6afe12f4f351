// Package token reads files of bearer tokens (file.go), and defines the tokens that a cluster issues
// (issued.go and join.go).
//
// A file has one token per line, optionally written as "name: token". Logs show the name instead of
// the token. Empty lines and lines that start with # are ignored. A node accepts every token in its
// file, and a client sends the first. To rotate a token without downtime, add the new one, update
// the clients and then remove the old one.
package token
