// Package supervise runs commands and makes sure that they never outlive the agent that started
// them. Each command also has a deadline, and is killed unless the agent keeps extending the
// deadline.
//
// A supervisor process, which is the same executable, runs between the agent and each command:
//
//	agent ──socket──▶ supervisor ──fork──▶ command ──▶ descendants
//	  └───────────── stdout, stderr ◀────────┘
//
// The supervisor kills the command and its descendants in three cases:
//
//   - The socket closes, which means that the agent has died.
//   - The deadline passes, which means that the agent is paused or has lost its lease.
//   - The agent requests it.
//
// The supervisor leads its own session, so it does not receive signals sent to the agent's process
// group or terminal. A supervisor runs one command at a time and is reused for later commands.
//
// # Finding every process
//
// On Linux, neither of the obvious mechanisms is enough:
//
//   - PR_SET_PDEATHSIG kills the command when its supervisor dies, but the command's children do
//     not inherit the setting. The setting is also tied to the thread that forked the command, so
//     the supervisor must lock its thread.
//   - Killing the command's process group misses any descendant that has started its own session.
//
// The supervisor is therefore a subreaper (PR_SET_CHILD_SUBREAPER): orphaned descendants become its
// children. The supervisor finds descendants in /proc and kills them until wait4 returns ECHILD. It
// reports any processes that it cannot kill.
//
// If a cgroup v2 hierarchy is writable ([Cgroups]), each command also gets a cgroup. Writing to
// cgroup.kill stops even processes that fork faster than /proc can be read. The deadline uses
// CLOCK_BOOTTIME, which includes time spent suspended.
//
// On other Unix systems, only the command's process group is killed.
//
// # Windows
//
// The agent starts each command itself, in a job object that also holds the command's descendants. One
// supervisor per [Pool] shares the job objects, and enforces their deadlines even if the agent is paused.
// If both processes die, Windows kills the commands.
//
// # Background processes
//
// With [Lifetime.Detach], the processes that a command leaves after a normal exit may outlive the agent.
// Their supervisor leaves the pool and remains their parent, so no other command's cleanup finds them.
// It also reads their output, so that they neither block nor receive SIGPIPE.
//
// # Containers
//
// Killing a container engine's CLI does not stop the container. Instead, the supervisor is the container's
// first process, and connects to the agent through a mounted socket ([Pool.RunInContainer]). It exits
// after one command, and the kernel then kills anything that is left.
//
// # When the supervisor is killed
//
// The agent is a subreaper too, so it adopts the processes of a dead supervisor. The agent then
// kills each child process that meets all of these conditions:
//
//   - The process is not a supervisor.
//   - The process is in a different session from the agent.
//   - The process started later than the dead supervisor did.
//
// If a program embeds an agent and starts its own processes with Setsid, those processes may be
// killed by mistake.
//
// The agent also kills a supervisor that does not respond. If the agent and the supervisor both
// die, only the command's own process is killed. The packaged systemd unit then kills the rest.
//
// # Files
//
//   - supervise.go: the types of the API.
//   - pool_unix.go, process_unix.go, orphans_unix.go: the agent's side.
//   - main_unix.go, supervisor_unix.go: the supervisor process.
//   - detach_unix.go: lets background processes live.
//   - container_unix.go: both sides for a supervisor in a container.
//   - cleanup_linux.go: kills all other processes when the agent's systemd service stops.
//   - protocol_unix.go: the messages between the agent and the supervisor.
//   - start_unix.go: sets resource limits before the command starts.
//   - cgroup_linux.go, delegation_linux.go, system_linux.go: Linux support.
//   - pool_windows.go, job_windows.go, supervisor_windows.go: Windows support.
//   - claim.go: makes a restarted agent wait for the commands of its predecessor.
package supervise
