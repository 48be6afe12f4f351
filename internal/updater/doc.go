// Package updater runs a program as a child process, replaces it with a new version on request, and
// rolls back if the new version fails.
//
//	updater ──fd 3: "stop"─────────────────────▶ child
//	        ◀─fd 4: "ready", "update", "restart"──┘
//
// The child writes the new version to [NextVersionPath] and sends "update". The updater stops the child
// gracefully, installs the new version and starts it. If that version exits or does not send
// "ready" in time, the previous version is restored and started. The program's path always holds a
// complete executable. The child exits when the updater does.
//
// updater.go is the parent's side, and client.go the child's.
package updater
