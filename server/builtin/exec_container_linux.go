package builtin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/sys/supervise"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

const (
	containerPrefix  = "orrery-container-"
	containerWorkdir = supervise.ContainerDir + "/work"
	// engineTimeout limits each wait for the engine to report its version or remove a container.
	engineTimeout = 30 * time.Second
	// supervisorThreads is the share of a container's process limit that is added for its supervisor.
	supervisorThreads = 10
)

// container runs a program with Docker or Podman. The engine only starts a supervisor, which connects to
// the agent. The program's arguments, environment and standard streams never pass through the engine.
type container struct {
	engine   string // the path of the engine's CLI
	isPodman bool
	// dir holds the socket and the program's temporary directory. The container has the same name.
	dir string
	// lock is dir, opened and locked to show that its agent is alive.
	lock     *os.File
	listener *net.UnixListener
}

// newContainer prepares a container without starting it. The caller must call remove.
func newContainer(ctx context.Context) (*container, error) {
	engine, err := exec.LookPath("docker")
	if err != nil {
		engine, err = exec.LookPath("podman")
	}
	if err != nil {
		return nil, errors.New(`"image" needs docker or podman in this agent's PATH; install one of them`)
	}
	if isDynamicallyLinked() {
		return nil, errors.New(`"image" needs a statically linked agent; use a release binary, or build with CGO_ENABLED=0`)
	}

	c := &container{engine: engine}
	parent := engineVisibleTempDir()
	c.removeAbandoned(ctx, parent)
	if err := c.listen(parent); err != nil {
		c.remove()
		return nil, fmt.Errorf("cannot create the container's temporary directory: %w", err)
	}
	if err := c.identifyEngine(ctx); err != nil {
		c.remove()
		return nil, err
	}
	return c, nil
}

// podmanVersion matches Podman's output for --version, which starts with the name that it was run as.
// Docker's output starts with "Docker version".
var podmanVersion = lazyregexp.New(`(?m)^(podman\S*|docker) version `)

// identifyEngine sets isPodman. The command's name is not enough, because "docker" may be a link to
// Podman, or a script that runs it, as in the podman-docker package.
func (c *container) identifyEngine(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineTimeout)
	defer cancel()
	output, err := c.engineCommand(ctx, "--version").CombinedOutput()
	if err != nil {
		return fmt.Errorf("check that \"%s --version\" works for the agent's user: %w\n%.2000s", c.engine, err, output)
	}
	c.isPodman = podmanVersion().Match(output)
	return nil
}

// isDynamicallyLinked reports whether this executable needs a loader, which an image may lack.
func isDynamicallyLinked() bool {
	const loaderAddress = 7 // AT_BASE in getauxval(3)
	vector, _ := unix.Auxv()
	return slices.ContainsFunc(vector, func(entry [2]uintptr) bool { return entry[0] == loaderAddress && entry[1] != 0 })
}

// engineVisibleTempDir returns a directory for temporary files. It prefers a systemd service's state
// directory to /tmp, which PrivateTmp hides from the engine.
func engineVisibleTempDir() string {
	if state := filepath.SplitList(os.Getenv("STATE_DIRECTORY")); len(state) > 0 && os.Getenv("TMPDIR") == "" {
		return state[0]
	}
	return os.TempDir()
}

// listen creates and locks the container's directory, and then creates its socket.
func (c *container) listen(parent string) (err error) {
	parent, err = filepath.Abs(parent)
	if err != nil {
		return err
	}

	c.dir, err = os.MkdirTemp(parent, containerPrefix)
	if err != nil {
		return err
	}
	c.lock, err = lockDir(c.dir)
	if err != nil {
		return err
	}

	// The socket's real path may exceed the 108 bytes of an address, so reach the directory through its descriptor.
	c.listener, err = net.ListenUnix("unix", &net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/socket", c.lock.Fd())})
	if err != nil {
		return err
	}
	c.listener.SetUnlinkOnClose(false)
	return nil
}

func lockDir(dir string) (*os.File, error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// remove deletes the container's directory.
func (c *container) remove() {
	if c.listener != nil {
		_ = c.listener.Close()
	}
	(&workdir{path: c.dir}).remove()
	_ = c.lock.Close()
}

// removeAbandoned deletes the directories that killed agents have left. The engine's CLI may have been
// killed too, so it also deletes their stopped containers.
func (c *container) removeAbandoned(ctx context.Context, parent string) {
	// A directory without a socket may be new, and about to be locked.
	sockets, _ := filepath.Glob(filepath.Join(parent, containerPrefix+"*", "socket"))
	for _, socket := range sockets {
		if info, err := os.Lstat(socket); err != nil || !isOwnedBy(info, uint32(os.Geteuid())) {
			continue
		}
		dir := filepath.Dir(socket)
		if lock, err := lockDir(dir); err == nil {
			abandoned := &container{engine: c.engine, dir: dir, lock: lock}
			abandoned.forceRemove(ctx)
			abandoned.remove()
		}
	}
}

// forceRemove has the engine kill and delete the container, if it exists.
func (c *container) forceRemove(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineTimeout)
	defer cancel()
	_ = c.engineCommand(ctx, "rm", "--force", "--volumes", filepath.Base(c.dir)).Run()
}

// engineCommand returns a command for the engine's CLI. It runs as the agent's user, and is not supervised,
// so that it can still delete the container after the agent has died.
func (c *container) engineCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.engine, args...)
	cmd.Dir = c.dir // Podman takes an image such as "tarball:backup.tar" for a file in its working directory
	// With NOTIFY_SOCKET, Podman would take over as the main process of the agent's systemd service.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		return strings.HasPrefix(entry, "ORRERY_") || strings.HasPrefix(entry, "NOTIFY_SOCKET=")
	})
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must let the agent drain
	cmd.WaitDelay = time.Second
	return cmd
}

// runArgs returns the engine's arguments. self is the path of this executable.
func (c *container) runArgs(image, self string, proc *execProcess) []string {
	args := []string{
		"run", "--rm", "--name=" + filepath.Base(c.dir), "--entrypoint=" + supervise.ContainerSupervisor,
		"--log-driver=none", "--stop-timeout=0",
		// A health check or a setuid program would run as root.
		"--no-healthcheck", "--security-opt=no-new-privileges",
		// SELinux would deny access to the mounts.
		"--security-opt=label=disable",
		// Unlike --volume, --mount fails if the engine cannot see the source.
		"--mount=type=bind,readonly,source=" + self + ",target=" + supervise.ContainerSupervisor,
		"--mount=type=bind,source=" + filepath.Join(c.dir, "socket") + ",target=" + supervise.ContainerSocket,
	}
	if proc.workdir != nil {
		args = append(args, "--mount=type=bind,source="+proc.workdir.path+",target="+containerWorkdir)
	}
	for _, device := range proc.devices {
		args = append(args, "--device="+device)
	}

	if c.isPodman {
		args = append(args, "--http-proxy=false") // the agent's proxy variables may hold a password
	}
	if c.isPodman && os.Geteuid() != 0 {
		args = append(args, "--userns=keep-id", fmt.Sprintf("--user=%d:%d", os.Geteuid(), os.Getegid()))
	} else {
		args = append(args, "--userns=host", "--user=0:0") // the supervisor switches to the program's user
	}

	if memory := int64(proc.limits.Memory); memory > 0 {
		args = append(args, fmt.Sprintf("--memory=%d", memory), fmt.Sprintf("--memory-swap=%d", memory))
	}
	if proc.limits.CPUs > 0 {
		args = append(args, "--cpus="+strconv.FormatFloat(proc.limits.CPUs, 'f', 3, 64))
	}
	if proc.limits.Processes > 0 {
		args = append(args, fmt.Sprintf("--pids-limit=%d", proc.limits.Processes+supervisorThreads))
	}
	return append(args, image)
}

// runInContainer is like runOnHost, but runs the program in the payload's image. It returns after the
// engine has removed the container.
func (h *execHandler) runInContainer(ctx context.Context, payload *payloads.Exec, proc *execProcess) error {
	c := proc.container
	self, err := os.Executable()
	if err != nil {
		return err
	}

	engineOutput := newOutputCapture(errorSearchBytes, proc.job.LogWriter("info"))
	conn, finish, err := c.start(ctx, c.runArgs(payload.Image, self, proc), engineOutput)
	if err != nil {
		return err
	}

	if conn != nil {
		err = h.runConnected(ctx, payload, proc, conn)
		_ = conn.Close()
	}
	finish()
	engineOutput.flush()

	engineText := strings.TrimSpace(engineOutput.truncatedText(2 << 10))
	switch {
	case conn == nil && ctx.Err() != nil:
		proc.exitStatus.Stopped = true
	case conn == nil:
		return fmt.Errorf("%s failed; %s\n%s", filepath.Base(c.engine), c.suggestFix(engineText, payload.Image, self), engineText)
	case ignoredLimit().MatchString(engineText):
		proc.warn("the container ran without a limit: " + ignoredLimit().FindString(engineText))
	}
	return err
}

// ignoredLimit matches the warning of an engine that lacks a cgroup controller. Both engines then continue.
var ignoredLimit = lazyregexp.New(`(?i).*(discarded|limits .* ignored).*`)

// start runs the engine and waits for the supervisor to connect. The connection is nil if the engine exits
// or ctx ends first. After closing the connection, call finish to wait until the container is removed.
func (c *container) start(
	ctx context.Context, args []string, output *outputCapture,
) (conn *net.UnixConn, finish func(), err error) {
	engineCtx, killEngine := context.WithCancel(context.WithoutCancel(ctx))
	engine := c.engineCommand(engineCtx, args...)
	engine.Stdout, engine.Stderr = output, output
	if err := engine.Start(); err != nil {
		killEngine()
		return nil, nil, err
	}

	exited := make(chan error, 1)
	go func() {
		exited <- engine.Wait()
		_ = c.listener.Close()
	}()

	// Closing the listener ends the wait for the supervisor. It also ensures that a container that starts
	// late cannot connect, and so exits without running anything.
	stop := context.AfterFunc(ctx, func() { _ = c.listener.Close() })
	conn, _ = c.listener.AcceptUnix()
	stop()
	_ = c.listener.Close()

	finish = func() {
		defer killEngine()
		if conn == nil {
			killEngine() // it may be pulling the image
		}
		timer := time.AfterFunc(engineTimeout, killEngine)
		defer timer.Stop()
		if err := <-exited; err != nil { // an engine that failed or was killed may have left the container behind
			c.forceRemove(ctx)
		}
		supervise.ReapOrphans()
	}
	return conn, finish, nil
}

// suggestFix returns advice for an engine that failed with the given output.
func (c *container) suggestFix(output, image, self string) string {
	engine := filepath.Base(c.engine)
	repository, _, _ := strings.Cut(image, ":")
	namesMount := strings.Contains(output, c.dir) || strings.Contains(output, self) ||
		strings.Contains(output, supervise.ContainerSocket)
	switch {
	case namesMount:
		return fmt.Sprintf("it must see %s and %s as the agent does, so run the agent directly on the engine's host, and set TMPDIR if its /tmp is private",
			self, filepath.Dir(c.dir))
	case strings.Contains(output, repository):
		return fmt.Sprintf(`check the image's name, and that "%s pull %s" works for the agent's user`, engine, image)
	}
	return fmt.Sprintf(`check that "%s run" works for the agent's user`, engine)
}

// runConnected runs the program under the supervisor that has connected from the container.
func (h *execHandler) runConnected(ctx context.Context, payload *payloads.Exec, proc *execProcess, conn *net.UnixConn) error {
	supervisorUID, err := peerUID(conn)
	if err != nil {
		return err
	}
	user, err := containerUser(supervisorUID, proc.runAsUser)
	if err != nil {
		return err
	}

	dir := payload.Dir
	if proc.workdir != nil {
		dir = path.Join(containerWorkdir, dir)
	}

	// Omit the variables in defaultInheritedEnv, such as PATH, because they describe the host and not the image.
	inherited := slices.DeleteFunc(h.inheritedEnv(os.Environ()), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.ContainsFunc(defaultInheritedEnv, func(pattern string) bool { return matchesEnvPattern(pattern, name) })
	})

	cmd := &supervise.Command{
		Path:   string(payload.Argv[0]),
		Argv:   payload.ArgvStrings(),
		Dir:    dir,
		User:   user,
		Limits: proc.limits.rlimits(),
		Env:    buildEnv(append(inherited, clusterEnv(h.agent)...), dir, payload.Env, proc.job),
	}
	cmd.Env = withUnits(cmd.Env, h.agent.Resources(), idsInContainer(proc.job.Resources))

	run := func(cmd *supervise.Command, lifetime supervise.Lifetime) (supervise.Exit, error) {
		return h.supervisorPool.RunInContainer(conn, cmd, lifetime)
	}
	err = h.runWithStdio(ctx, payload, proc, cmd, run)
	switch {
	case errors.Is(err, syscall.ENOTDIR) && dir != "":
		return fmt.Errorf("directory %s does not exist in the container", dir)
	case errors.Is(err, syscall.ENOENT):
		return errors.New("the image lacks this program or its interpreter; argv replaces the entrypoint, so it must start with a program")
	}
	return err
}

// containerUser returns the user that a container's supervisor must switch to, or nil if it already is the
// program's user. supervisorUID is its ID on the host, which for a rootless engine is that engine's user.
func containerUser(supervisorUID uint32, runAs *processUser) (*supervise.User, error) {
	switch {
	case runAs == nil && supervisorUID == uint32(os.Geteuid()):
		return nil, nil // nil means the supervisor's user
	case supervisorUID != 0:
		return nil, fmt.Errorf("the rootless engine belongs to user %d; run the agent as that user", supervisorUID)
	case runAs != nil:
		return &runAs.User, nil
	}
	return &supervise.User{UID: uint32(os.Geteuid()), GID: uint32(os.Getegid())}, nil
}

func peerUID(conn *net.UnixConn) (uint32, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}

	var peer *unix.Ucred
	controlErr := raw.Control(func(fd uintptr) {
		peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err := errors.Join(controlErr, err); err != nil {
		return 0, err
	}
	return peer.Uid, nil
}
