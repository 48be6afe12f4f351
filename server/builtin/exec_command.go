package builtin

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/shared/traceparent"
	"github.com/orrery-io/orrery/internal/sys/supervise"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// buildCommand resolves the program's path, working directory and environment.
func (h *execHandler) buildCommand(payload *payloads.Exec, proc *execProcess) (*supervise.Command, error) {
	account, err := loginAccount(string(payload.User), proc.runAsUser)
	if err != nil {
		return nil, err
	}

	// A relative dir starts at the temporary directory if there is one, and otherwise at the working directory
	// of the agent. If the payload needs no directory but has a user, the program starts in that user's home.
	dir, baseDir := payload.Dir, ""
	switch {
	case proc.workdir != nil:
		baseDir = proc.workdir.path
	case dir == "" && account != nil:
		baseDir = account.defaultDir()
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(baseDir, dir)
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return nil, err
	}

	path, err := findProgram(payload, dir)
	if err != nil {
		return nil, err
	}

	cmd := &supervise.Command{Path: path, Argv: payload.ArgvStrings(), Dir: dir}
	inherited := h.inheritedEnv(os.Environ())
	if proc.runAsUser != nil {
		cmd.User = &proc.runAsUser.User
	}
	if account != nil {
		inherited = append(inherited, "HOME="+account.home, "USER="+account.name, "LOGNAME="+account.name)
	}
	cmd.Env = buildEnv(append(inherited, clusterEnv(h.agent)...), dir, payload.Env, proc.job)
	cmd.Env = withUnits(cmd.Env, h.agent.Resources(), proc.job.Resources)
	return cmd, nil
}

// findProgram returns the path of the payload's program. It looks up a bare name in the payload's
// PATH, or in the agent's if the payload sets none. dir is the program's working directory.
func findProgram(payload *payloads.Exec, dir string) (string, error) {
	name := string(payload.Argv[0])
	if filepath.Base(name) != name {
		return name, nil
	}

	searchPath, ok := payloadSearchPath(payload)
	if !ok {
		path, err := exec.LookPath(name)
		if err != nil {
			return "", err
		}
		return filepath.Abs(path) // the program may not start in the agent's working directory
	}

	for _, entry := range filepath.SplitList(searchPath) {
		if entry == "" {
			continue // a stray separator must not add the working directory
		}
		if !filepath.IsAbs(entry) {
			entry = filepath.Join(dir, entry)
		}
		if path, err := exec.LookPath(filepath.Join(entry, name)); err == nil {
			return path, nil
		}
	}
	return "", &exec.Error{Name: name, Err: exec.ErrNotFound}
}

// payloadSearchPath returns the PATH in the payload's env, or false if there is none.
func payloadSearchPath(payload *payloads.Exec) (string, bool) {
	for name, value := range payload.Env {
		if foldEnvName(name) == "PATH" {
			return string(value), true
		}
	}
	return "", false
}

// inheritedEnv filters the agent's environment down to the variables that a program inherits.
func (h *execHandler) inheritedEnv(environ []string) (inherited []string) {
	for _, entry := range environ {
		key, _, _ := strings.Cut(entry, "=")
		key = foldEnvName(key)
		if strings.HasPrefix(key, "ORRERY_") || key == "OLDPWD" {
			continue // ORRERY_* may hold the agent's token, and OLDPWD is shell state
		}
		matchesKey := func(pattern string) bool { return matchesEnvPattern(foldEnvName(pattern), key) }
		if slices.ContainsFunc(h.cfg.Env, matchesKey) {
			inherited = append(inherited, entry)
		}
	}
	return inherited
}

// defaultInheritedEnv lists variables that only describe the machine and are safe for every program
// to inherit.
var defaultInheritedEnv = []string{
	"PATH", "HOME", "USER", "LOGNAME", "SHELL", "LANG", "LANGUAGE", "LC_*", "TZ", "TMPDIR", "TEMP", "TMP",
	// Windows
	"ALLUSERSPROFILE", "APPDATA", "CommonProgramFiles*", "CommonProgramW6432", "COMPUTERNAME", "ComSpec", "HOMEDRIVE", "HOMEPATH",
	"LOCALAPPDATA", "NUMBER_OF_PROCESSORS", "OS", "PATHEXT", "PROCESSOR_ARCHITECTURE", "ProgramData", "ProgramFiles*", "ProgramW6432",
	"PSModulePath", "PUBLIC", "SystemDrive", "SystemRoot", "USERDOMAIN", "USERNAME", "USERPROFILE", "windir",
}

// foldEnvName returns the form in which variable names are compared. Windows ignores their case, and
// usually spells PATH as Path.
func foldEnvName(name string) string {
	if runtime.GOOS == "windows" {
		return strings.ToUpper(name)
	}
	return name
}

// matchesEnvPattern reports whether name matches pattern, in which a trailing "*" matches any
// suffix.
func matchesEnvPattern(pattern, name string) bool {
	if start, ok := strings.CutSuffix(pattern, "*"); ok {
		return strings.HasPrefix(name, start)
	}
	return pattern == name
}

// buildEnv returns the program's environment. It merges four sources, and a later source overrides
// an earlier one:
//   - The inherited variables.
//   - The job's secrets.
//   - The variables that describe the job.
//   - The payload's variables.
func buildEnv(inherited []string, dir string, payloadEnv map[string]payloads.Scalar, j *agent.RawJob) []string {
	env := make(map[string]string, len(inherited)+8)
	set := func(key, value string) { env[foldEnvName(key)] = key + "=" + value }
	for _, entry := range inherited {
		key, value, _ := strings.Cut(entry, "=")
		set(key, value)
	}
	for key, value := range j.Secrets() {
		set(key, value)
	}

	set("PWD", dir)
	if parent := traceparent.Sanitize(j.Traceparent); parent != "" {
		set("TRACEPARENT", parent)
	}
	if !j.IsCall() {
		set("ORRERY_ATTEMPT", strconv.Itoa(j.Attempt))
	}
	if j.ID != 0 {
		set("ORRERY_JOB_ID", j.ID.String())
		set("ORRERY_FENCE", strconv.FormatUint(uint64(j.Fence), 10))
	}
	if j.Schedule != "" {
		set("ORRERY_SCHEDULE", j.Schedule)
	}
	if !j.Tick.IsZero() {
		set("ORRERY_TICK", j.Tick.Format(time.RFC3339))
	}
	if j.Batch != 0 {
		set("ORRERY_BATCH", j.Batch.String())
	}
	if j.CallbackOf != 0 {
		set("ORRERY_CALLBACK_OF", j.CallbackOf.String())
	}

	for key, value := range payloadEnv {
		set(key, string(value))
	}
	return slices.Sorted(maps.Values(env))
}

// describeStartError explains why a program could not be started.
func describeStartError(payload *payloads.Exec, err error) string {
	if payload.Image != "" {
		return fmt.Sprintf("cannot start %s in image %s: %s", payload.Argv[0], payload.Image, err)
	}
	if payload.Dir != "" {
		if info, statErr := os.Stat(payload.Dir); statErr != nil || !info.IsDir() {
			return fmt.Sprintf("cannot start %s: directory %s does not exist on this agent", payload.Argv[0], payload.Dir)
		}
	}

	text := fmt.Sprintf("cannot start %s: %s", payload.Argv[0], err)
	if errors.Is(err, exec.ErrNotFound) {
		text = fmt.Sprintf("program %s was not found in this agent's PATH", payload.Argv[0])
		if _, ok := payloadSearchPath(payload); ok {
			text = fmt.Sprintf("program %s was not found in the payload's env.PATH, which replaces the agent's PATH", payload.Argv[0])
		}
	}

	if errors.Is(err, os.ErrPermission) {
		return text + `; the program must be executable, and its user must be able to enter the working directory, which "dir" sets`
	}
	if errors.Is(err, syscall.E2BIG) {
		return text + `; the operating system limits the size of argv and env, so pass large values in "stdin" or "files"`
	}
	if strings.ContainsAny(payload.ArgvStrings()[0], " |;>") {
		text += "; commands run without a shell, so pass each argument separately or use sh -c 'COMMAND'"
	}
	return text
}
