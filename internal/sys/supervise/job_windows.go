package supervise

import (
	"cmp"
	"fmt"
	"os/exec"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

const (
	// killedExitCode is an arbitrary code by which the agent recognizes that the supervisor killed a command.
	killedExitCode = 0x6f727279
	// killTimeout is how long killed processes have to exit.
	killTimeout      = 5 * time.Second
	exitPollInterval = 5 * time.Millisecond
)

// ntResumeProcess stands in for ResumeThread, because os/exec closes the handle of the main thread.
var ntResumeProcess = windows.NewLazySystemDLL("ntdll.dll").NewProc("NtResumeProcess")

// jobObject holds a command and its descendants, none of which can leave it. Windows kills them when the last
// handle of the job object is closed.
type jobObject windows.Handle

func newJobObject() (jobObject, error) {
	h, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return 0, fmt.Errorf("create a job object: %w", err)
	}

	j := jobObject(h)
	// Without the second flag, a crashed process could wait forever for someone to close a dialog.
	if err := j.setLimits(windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE | windows.JOB_OBJECT_LIMIT_DIE_ON_UNHANDLED_EXCEPTION); err != nil {
		j.close()
		return 0, fmt.Errorf("configure a job object: %w", err)
	}
	return j, nil
}

func (j jobObject) close() { _ = windows.CloseHandle(windows.Handle(j)) }

func (j jobObject) setLimits(flags uint32) error {
	var info windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	info.BasicLimitInformation.LimitFlags = flags
	var pinner runtime.Pinner // the call takes the address as an integer
	pinner.Pin(&info)
	defer pinner.Unpin()
	_, err := windows.SetInformationJobObject(windows.Handle(j), windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)))
	return err
}

// start starts c in the job object, and returns a channel that receives its exit code.
func (j jobObject) start(c *Command) (<-chan int, error) {
	path, line, err := commandLine(c)
	if err != nil {
		return nil, err
	}

	cmd := &exec.Cmd{
		Path:   path,
		Args:   c.Argv,
		Env:    append([]string{}, c.Env...),
		Dir:    c.Dir,
		Stdout: c.Stdout,
		Stderr: c.Stderr,
	}
	if c.Stdin != nil {
		cmd.Stdin = c.Stdin
	}

	// The process is suspended until it is in the job object, so that it cannot start a child outside. Its own
	// process group keeps it from receiving the Ctrl-C that drains the agent.
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: line, CreationFlags: windows.CREATE_SUSPENDED | windows.CREATE_NEW_PROCESS_GROUP}
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	handleErr := cmd.Process.WithHandle(func(process uintptr) { err = j.assignAndResume(process) })
	if err := cmp.Or(handleErr, err); err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return nil, fmt.Errorf("add the process to a job object: %w", err)
	}

	exitCode := make(chan int, 1)
	go func() {
		_ = cmd.Wait()
		exitCode <- cmd.ProcessState.ExitCode()
	}()
	return exitCode, nil
}

func (j jobObject) assignAndResume(process uintptr) error {
	if err := windows.AssignProcessToJobObject(windows.Handle(j), windows.Handle(process)); err != nil {
		return err
	}
	if status, _, _ := ntResumeProcess.Call(process); status != 0 {
		return windows.NTStatus(status)
	}
	return nil
}

// processes returns the IDs of up to 64 processes in the job object.
func (j jobObject) processes() []uintptr {
	var list struct { // JOBOBJECT_BASIC_PROCESS_ID_LIST
		_, count uint32
		ids      [64]uintptr
	}
	var pinner runtime.Pinner
	pinner.Pin(&list)
	defer pinner.Unpin()

	// If there are more processes, the call fills the list and returns ERROR_MORE_DATA.
	_ = windows.QueryInformationJobObject(windows.Handle(j), windows.JobObjectBasicProcessIdList,
		uintptr(unsafe.Pointer(&list)), uint32(unsafe.Sizeof(list)), nil)
	return list.ids[:list.count]
}

func (j jobObject) kill() { _ = windows.TerminateJobObject(windows.Handle(j), killedExitCode) }

// killAndWait kills all processes, and returns those that have not exited after killTimeout.
func (j jobObject) killAndWait() (survivors []string) {
	j.kill()
	for until := Now().Add(killTimeout); len(j.processes()) > 0 && Now() < until; {
		time.Sleep(exitPollInterval)
	}
	for _, pid := range j.processes() {
		survivors = append(survivors, fmt.Sprint("PID ", pid))
	}
	return survivors
}
