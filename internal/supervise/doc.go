// Package supervise runs commands so that they never outlive the agent that started them or a
// deadline that the agent must keep extending.
//
// A supervisor process, which is the same executable, runs between the agent and each command:
//
//	agent ──socket──▶ supervisor ──fork──▶ command ──▶ descendants
//	  └───────────── stdout, stderr ◀────────┘
//
// The supervisor kills the command and its descendants when the socket closes (the agent has died),
// when the deadline passes (the agent is paused or has lost its lease), or on request. It leads its
// own session, so signals to the agent's process group or terminal do not reach it. It runs one
// command at a time and is reused.
//
// # Finding every process
//
// On Linux, neither of the obvious mechanisms is enough:
//
//   - PR_SET_PDEATHSIG kills the command when its supervisor dies, but grandchildren do not inherit
//     it. It is also tied to the thread that forked, so the supervisor locks its thread.
//   - A descendant can leave the command's process group by starting its own session.
//
// The supervisor is therefore a subreaper (PR_SET_CHILD_SUBREAPER), which makes orphans its
// children. It finds descendants in /proc and kills them until wait4 returns ECHILD, and it reports
// those that it cannot kill. If a cgroup v2 hierarchy is writable ([Cgroups]), each command also
// gets a cgroup, and cgroup.kill stops even processes that fork faster than /proc can be read. The
// deadline uses CLOCK_BOOTTIME, which includes time spent suspended.
//
// On other Unix systems, only the command's process group is killed. On the remaining systems there
// is no supervisor, and the agent kills only the command's own process.
//
// # When the supervisor is killed
//
// The agent is a subreaper too. It kills those of its children that are not supervisors, are in
// another session and were started after the dead supervisor. A program that embeds an agent and
// starts its own processes with Setsid can lose them this way. A supervisor that does not respond
// is killed. If the agent is also dead, only the command's own process dies.
//
// # Files
//
//   - supervise.go: the types of the API.
//   - pool_unix.go, process_unix.go, orphans_unix.go: the agent's side.
//   - main_unix.go, supervisor_unix.go: the supervisor process.
//   - protocol_unix.go: the messages between them.
//   - start_unix.go: sets resource limits before the command starts.
//   - cgroup_linux.go, system_linux.go: Linux support.
package supervise
