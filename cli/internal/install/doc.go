// Package install generates and writes the keys and configuration files of `orrery init`.
//
// setup.go defines the setup file, which carries a cluster's addresses and keys to its nodes. config.go
// generates the files of a node or an agent, and target.go writes files without replacing any.
package install
