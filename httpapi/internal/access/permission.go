package access

import "strconv"

// Permission is what it takes to do something. The zero Permission is had by nobody.
type Permission uint8

const (
	// Public is had by everybody, strangers included: health and documentation.
	Public Permission = iota + 1
	// View is reading: jobs with their payloads and logs, schedules, agents, events, metrics.
	View
	// Submit is making jobs, and deciding about them: cancel, retry, promote.
	Submit
	// Operate is what concerns more than single jobs: queues, schedules, dead letters.
	Operate
	// Admin is what concerns the cluster: its settings, its members, its backups.
	Admin
	// ConnectAgent is being an agent.
	ConnectAgent
)

// String returns the word for a permission.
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
