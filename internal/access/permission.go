package access

import "strconv"

// Permission is the right to use a group of routes. The zero Permission is never granted to any
// principal.
type Permission uint8

const (
	// Public is granted to everyone, including anonymous clients. It covers health checks and
	// documentation.
	Public Permission = iota + 1
	// View allows reading jobs (including payloads and logs), schedules, agents, events and
	// metrics.
	View
	// Submit allows submitting jobs and acting on single jobs, for example to cancel, retry or
	// promote them.
	Submit
	// Operate allows changes that affect many jobs, such as managing queues, schedules and the
	// dead-letter queue.
	Operate
	// Admin allows managing the cluster's settings, members and backups.
	Admin
	// ConnectAgent allows connecting as an agent.
	ConnectAgent
)

// String returns the name of the permission.
func (p Permission) String() string {
	switch p {
	case Public:
		return "public"
	case View:
		return "view"
	case Submit:
		return "submit"
	case Operate:
		return "operate"
	case Admin:
		return "admin"
	case ConnectAgent:
		return "connect"
	}
	return "permission " + strconv.Itoa(int(p))
}
