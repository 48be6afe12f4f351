package supervise

import (
	"os"
	"time"
)

// Time is a moment of the clock by which deadlines are measured, in nanoseconds from
// a start that all processes of the machine share.
type Time int64

// Add returns the moment d later. It doesn't overflow.
func (t Time) Add(d time.Duration) Time {
	if d > 0 && t > noDeadline-Time(d) {
		return noDeadline
	}
	return t + Time(d)
}

const noDeadline = Time(1<<63 - 1)

// Command is what to run.
type Command struct {
	// Path is the program's file; a relative one is below Dir. Argv has its name first.
	Path string
	Argv []string
	// Env is the whole environment.
	Env []string
	// Dir is an absolute path.
	Dir string
	// Stdin may be nil, which is an empty input. The files stay the caller's.
	Stdin, Stdout, Stderr *os.File
	// User is whom it runs as; nil is the user of this process. Only root can say another.
	User *User
	// Limits are those that the kernel puts on the command and on each process that it starts,
	// by their names in limits.conf(5): data and fsize in bytes, cpu in seconds, nofile.
	Limits map[string]uint64
	// CgroupDir is the control group that it runs in: a folder that Cgroups.New has made, "" for
	// that of this process.
	CgroupDir string
}

// User is a user with the groups that it belongs to.
type User struct {
	UID, GID uint32
	Groups   []uint32
}

// Exit is how the command's own process ended.
type Exit struct {
	// Code is the exit code; 128 and the number of the signal, when one ended it.
	Code int
	// Signal is that signal; zero for none.
	Signal int
	// KilledLeftoverChildren means that it left processes behind, which had to be killed.
	KilledLeftoverChildren bool
	// DeadlineExceeded means that it was killed because the deadline had passed.
	DeadlineExceeded bool
	// Stopped means that it was told to stop before it had ended.
	Stopped bool
	// SupervisorLost means that the supervisor itself has gone, and how the command ended is not
	// known. Everything was killed nevertheless; MayHaveOrphans means that some of it may live on,
	// because it could not be found.
	SupervisorLost, MayHaveOrphans bool
	// UnkillableProcesses names the processes that could not be ended.
	UnkillableProcesses []string
}

// Lifetime says for how long a command may run.
type Lifetime struct {
	// Deadline returns the deadline, and a channel that is closed when it may have changed.
	// The time must not be later than what is true: read Now first.
	Deadline func() (Time, <-chan struct{})
	// Stop is closed when the command should end. StopGrace then returns how long it has after
	// SIGTERM; zero kills it immediately. The deadline still applies.
	Stop      <-chan struct{}
	StopGrace func() time.Duration
	// OnStarted is called when the files of the command may be closed here.
	OnStarted func()
	// OutputDrained is closed when no process holds the command's output open. Leftover processes
	// are killed then, or OutputDrainTimeout after the command has exited.
	OutputDrained      <-chan struct{}
	OutputDrainTimeout time.Duration
}
