// Package fdbudget divides the process's limit on open files among the sockets that clients can make
// a node open. It reserves descriptors for the database, the Raft log and other nodes, so that
// clients cannot starve consensus. All of it is in fdbudget.go.
package fdbudget
