// Package stepapi serves the requests with which a running attempt waits, creates child jobs, reads
// outcomes and continues as new.
// They arrive on the agent's WebSocket, but new input passes the same admission as a submission over HTTP.
package stepapi
