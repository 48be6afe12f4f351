// Package updater runs a program as a child process and replaces it with a new version on request.
// If the new version fails, the updater rolls back to the previous version.
//
//	updater ──fd 3: "stop"─────────────────────▶ child
//	        ◀─fd 4: "ready", "update", "restart"──┘
//
// The child writes the new version to [NextVersionPath] and sends "update". The updater stops the
// child gracefully, installs the new version and starts it. The new version must send "ready" in
// time. If it exits first or takes too long, the updater restores and starts the previous version.
//
// The program's path always holds a complete executable. If the updater exits, the child exits too.
//
// updater.go is the parent's side, and client.go is the child's side.
package updater
