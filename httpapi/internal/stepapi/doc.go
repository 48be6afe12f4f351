// Package stepapi serves the requests with which a running attempt creates child jobs and reads outcomes.
// They arrive on the agent's WebSocket, but pass the same admission as a submission over HTTP.
package stepapi
