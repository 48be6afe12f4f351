package access

import (
	"slices"
	"strconv"
)

// Permission is the right to perform a group of actions. The zero Permission is never granted.
type Permission uint8

const (
	// Public is granted to everyone, including anonymous clients. It covers health checks and
	// documentation.
	Public Permission = 1
	// Authenticated is granted to every client with a valid token. A route that requires it returns
	// nothing sensitive, or filters its response by the client's other permissions.
	Authenticated Permission = 2
	// View allows reading jobs (including payloads and logs), runs, definitions, agents and events.
	View Permission = 3
	// Submit allows submitting jobs and starting runs, and acting on those that you created.
	Submit Permission = 4
	// Approve allows voting on the approval steps of runs.
	Approve Permission = 5
	// Operate allows acting on anyone's jobs and runs, and managing definitions and agents.
	Operate Permission = 6
	// Admin allows managing a namespace's credentials. For all namespaces, it also allows managing
	// identities, settings and members, and restoring backups.
	Admin Permission = 7
	// ConnectAgent allows connecting as an agent.
	ConnectAgent Permission = 8
	// Metrics allows reading Prometheus metrics.
	Metrics Permission = 9
	// Download allows reading an artifact whose digest you know.
	Download Permission = 10
	// Upload allows storing artifacts.
	Upload Permission = 11
	// Backup allows downloading a backup, which holds the data of every namespace.
	Backup Permission = 12
)

var permissionNames = [...]string{
	Public:        "public",
	Authenticated: "authenticated",
	View:          "view",
	Submit:        "submit",
	Approve:       "approve",
	Operate:       "operate",
	Admin:         "admin",
	ConnectAgent:  "connect",
	Metrics:       "metrics",
	Download:      "download",
	Upload:        "upload",
	Backup:        "backup",
}

// String returns the name of the permission.
func (p Permission) String() string {
	if p == 0 || int(p) >= len(permissionNames) {
		return "permission " + strconv.Itoa(int(p))
	}
	return permissionNames[p]
}

// Permissions returns the permissions that roles can grant.
func Permissions() []Permission {
	return []Permission{View, Submit, Approve, Operate, Admin, ConnectAgent, Metrics, Download, Upload, Backup}
}

// The names of the roles.
const (
	RoleAdmin     = "admin"
	RoleOperator  = "operator"
	RoleSubmitter = "submitter"
	RoleApprover  = "approver"
	RoleViewer    = "viewer"
	RoleAgent     = "agent"
	RoleMetrics   = "metrics"
	RoleBackup    = "backup"
)

// Roles returns the names of all roles.
func Roles() []string {
	return []string{RoleAdmin, RoleOperator, RoleSubmitter, RoleApprover, RoleViewer, RoleAgent, RoleMetrics, RoleBackup}
}

// rolePermissions lists the permissions of each role. The state machine depends on this table, so a
// change needs a new cluster version.
var rolePermissions = map[string][]Permission{
	RoleAdmin:     Permissions(),
	RoleOperator:  {View, Submit, Operate, Metrics, Download, Upload},
	RoleSubmitter: {View, Submit, Download, Upload},
	RoleApprover:  {View, Approve, Download},
	RoleViewer:    {View, Download},
	RoleAgent:     {ConnectAgent, Download, Upload},
	RoleMetrics:   {Metrics},
	RoleBackup:    {Backup},
}

func roleGrants(role string, p Permission) bool { return slices.Contains(rolePermissions[role], p) }
