package supervise

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// selfExecutable refers to the running executable, even if its file has been replaced.
const selfExecutable = "/proc/self/exe"

func executable() (string, error) { return selfExecutable, nil }

// canListDescendants reports whether this platform can find all descendants of a command.
const canListDescendants = true

// Now returns the time since boot, including any time during which the machine was suspended.
func Now() Time {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		return 0
	}
	return Time(ts.Nano())
}

// HideProcess hides this process's memory, environment and open files from other processes of the
// same user. It cannot hide them from root.
//
// It also erases the values of the named environment variables from /proc/PID/environ, so that even
// root cannot read the values there. os.Getenv still returns the values.
func HideProcess(secrets ...string) error {
	if dumpable, err := unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0); err == nil && dumpable == 0 {
		return nil // already hidden by an earlier call or by the kernel
	}
	err := scrubEnv(secrets)
	return errors.Join(err, unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0))
}

// scrubEnv zeroes the values of the named variables in the process's initial environment block.
// os.Getenv is unaffected because it uses a copy.
func scrubEnv(names []string) error {
	if len(names) == 0 {
		return nil
	}

	stat, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		return err
	}

	// Split the text after the process name, so that fields[0] is field 3 in proc_pid_stat(5). The
	// start and end addresses of the environment are fields 50 and 51, which are fields[47] and
	// fields[48] here.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) < 49 {
		return errors.New("/proc/self/stat is shorter than expected")
	}
	address, err1 := strconv.ParseInt(fields[47], 10, 64)
	end, err2 := strconv.ParseInt(fields[48], 10, 64)
	if err := errors.Join(err1, err2); err != nil || address <= 0 || end < address {
		return errors.Join(err, errors.New("/proc/self/stat has no valid address range for the environment"))
	}

	mem, err := os.OpenFile("/proc/self/mem", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer mem.Close()
	block := make([]byte, end-address)
	if _, err := mem.ReadAt(block, address); err != nil {
		return err
	}

	for entry := range strings.SplitSeq(string(block), "\x00") {
		name, value, ok := strings.Cut(entry, "=")
		if ok && slices.Contains(names, name) {
			if _, err := mem.WriteAt(make([]byte, len(value)), address+int64(len(name)+1)); err != nil {
				return err
			}
		}
		address += int64(len(entry) + 1)
	}
	return nil
}

// initSupervisorProcess makes this process a subreaper, and prevents commands from inheriting its
// file descriptors.
func initSupervisorProcess() error {
	// Ignore the error, because older kernels do not support this call. On those kernels, commands
	// can inherit any descriptor that was not opened with close-on-exec.
	_ = unix.CloseRange(3, 1<<31-1, unix.CLOSE_RANGE_CLOEXEC)
	return becomeSubreaper()
}

// becomeSubreaper makes this process adopt its orphaned descendants.
func becomeSubreaper() error { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// sysProcAttr returns the attributes for starting a command. If the kernel supports pidfds, the new
// process's pidfd is stored in *pidfd when the command starts.
func sysProcAttr(pidfd *int) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL, PidFD: pidfd}
}

// alarm is a timerfd that uses the same clock as Now.
type alarm struct{ fd int }

func newAlarm() alarm {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return alarm{-1}
	}
	return alarm{fd}
}

// set makes the alarm's descriptor become readable at the given time.
func (a alarm) set(at Time) {
	if a.fd < 0 {
		return
	}
	// A time of zero would disarm the timer.
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(max(int64(at), 1))}
	_ = unix.TimerfdSettime(a.fd, unix.TFD_TIMER_ABSTIME, &spec, nil)
}

// listProcesses returns all processes in /proc.
func listProcesses() processTree {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	names, _ := dir.Readdirnames(-1)
	_ = dir.Close()

	children := make(processTree)
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		stat, err := os.ReadFile("/proc/" + name + "/stat")
		if err != nil {
			continue
		}
		if parent, process, ok := parseStat(string(stat)); ok {
			process.pid = pid
			children[parent] = append(children[parent], process)
		}
	}
	return children
}

// parseStat parses the contents of /proc/PID/stat.
func parseStat(text string) (parent int, process processInfo, ok bool) {
	// The process name is in parentheses and may contain any character, so search for the last
	// closing parenthesis. The fields after the name start at number 3 in proc_pid_stat(5). Field 6
	// (fields[3]) is the session. Field 22 (fields[19]) is the start time, in hundredths of a
	// second since boot.
	openParen, closeParen := strings.IndexByte(text, '('), strings.LastIndexByte(text, ')')
	if openParen < 0 || closeParen < openParen {
		return 0, process, false
	}

	fields := strings.Fields(text[closeParen+1:])
	if len(fields) < 20 {
		return 0, process, false
	}

	parent, err1 := strconv.Atoi(fields[1])
	session, err2 := strconv.Atoi(fields[3])
	startTicks, err3 := strconv.ParseInt(fields[19], 10, 64)
	process = processInfo{
		name:      text[openParen+1 : closeParen],
		zombie:    fields[0] == "Z" || fields[0] == "X",
		sessionID: session,
		startedAt: Time(startTicks+1) * Time(10*time.Millisecond),
	}
	return parent, process, err1 == nil && err2 == nil && err3 == nil
}

func ownSession() int {
	id, _ := unix.Getsid(0)
	return id
}
