// Package notify sends the HTTP requests of a workflow's notify steps from the leader. It restricts
// the addresses that they may reach and the number of requests in flight. All of it is in notify.go.
package notify
