package builtin

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/supervise"
	"github.com/orrery-io/orrery/internal/traceparent"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

type execPayload struct {
	Argv    []scalarText          `json:"argv"`
	Env     map[string]scalarText `json:"env"`
	Dir     string                `json:"dir"`
	Stdin   string                `json:"stdin"`
	Timeout job.Duration          `json:"timeout"`
	User    string                `json:"user"`
	Group   string                `json:"group"`
	Limits  Limits                `json:"limits"`
	// If Raw is true, stdout is streamed as raw bytes and appears in neither the log nor the
	// result. For a call, the bytes go to the caller. For a job, they go to the job's output.
	Raw bool `json:"raw"`
	// Files holds the files to write to a temporary working directory before the program starts.
	// Outputs lists the files to read from that directory afterward. If both fields are empty, the
	// directory is not created.
	Files   map[string]textOrBase64 `json:"files"`
	Outputs []string                `json:"outputs"`
	// Inputs lists the files to download to that directory. Artifacts lists the files to upload
	// afterward. Either field also creates the directory.
	Inputs    map[string]execInput `json:"inputs"`
	Artifacts []string             `json:"artifacts"`
}

// scalarText is a string that may be written as a JSON number or boolean, as in ["sleep", 5].
type scalarText string

// UnmarshalJSON keeps a number or boolean exactly as written. It rejects null, which would
// otherwise become an empty string.
func (s *scalarText) UnmarshalJSON(b []byte) error {
	switch string(b) {
	case "null":
		return errors.New(`an argument, variable or header cannot be null; in YAML, put quotes around "~" and "null"`)
	case "true", "false":
		*s = scalarText(b)
		return nil
	}
	return (*stringOrNumber)(s).UnmarshalJSON(b)
}

// stringOrNumber is a string that may be written as a JSON number.
type stringOrNumber string

// UnmarshalJSON accepts a string or a number. It keeps a number exactly as written.
func (n *stringOrNumber) UnmarshalJSON(b []byte) error {
	if b[0] == '-' || b[0] >= '0' && b[0] <= '9' {
		*n = stringOrNumber(b)
		return nil
	}
	return json.Unmarshal(b, (*string)(n))
}

func (p *execPayload) argvStrings() []string {
	argv := make([]string, len(p.Argv))
	for i, w := range p.Argv {
		argv[i] = string(w)
	}
	return argv
}

func (p *execPayload) validate() error {
	if len(p.Argv) == 0 || p.Argv[0] == "" {
		return badPayloadError("must specify a program, such as {\"argv\":[\"ls\",\"-l\"]}")
	}
	for i, arg := range p.Argv {
		if strings.ContainsRune(string(arg), 0) {
			return badPayloadError("has a NUL byte in argv[%d]", i)
		}
	}
	for key, value := range p.Env {
		if key == "" || strings.ContainsAny(key, "=\x00") {
			return badPayloadError("has the invalid variable name %q in env", key)
		}
		if strings.ContainsRune(string(value), 0) {
			return badPayloadError("has a NUL byte in env.%s", key)
		}
	}
	if strings.ContainsRune(p.Dir, 0) {
		return badPayloadError("has a NUL byte in dir")
	}
	for name := range p.Files {
		if escapesDir(name) {
			return badPayloadError("has a files entry with the path %q, which is not inside the program's working directory", name)
		}
	}
	for _, name := range p.Outputs {
		if escapesDir(name) {
			return badPayloadError("has the path %q in outputs, which is not inside the program's working directory", name)
		}
	}
	if err := p.validateInputs(); err != nil {
		return err
	}
	if i := slices.IndexFunc(p.Artifacts, escapesDir); i >= 0 {
		return badPayloadError("has the path %q in artifacts, which is not inside the program's working directory", p.Artifacts[i])
	}
	if p.needsWorkdir() && p.Dir != "" && escapesDir(p.Dir) {
		return badPayloadError("has files, outputs, inputs or artifacts, so \"dir\" must be a relative path inside the program's " +
			"temporary directory, such as \"src\"")
	}
	return p.Limits.validate()
}

// needsWorkdir reports whether the program needs a temporary working directory.
func (p *execPayload) needsWorkdir() bool {
	return len(p.Files)+len(p.Outputs)+len(p.Inputs)+len(p.Artifacts) > 0
}

// buildCommand resolves the program's path, working directory and environment.
func (h *execHandler) buildCommand(payload *execPayload, p *execProcess) (*supervise.Command, error) {
	account, err := loginAccount(payload.User, p.runAsUser)
	if err != nil {
		return nil, err
	}
	dir, base := payload.Dir, ""
	switch {
	case p.workdir != nil:
		base = p.workdir.path
	case dir == "" && account != nil:
		base = account.defaultDir()
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(base, dir)
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	argv := payload.argvStrings()
	path := argv[0]
	if filepath.Base(path) == path {
		if path, err = exec.LookPath(path); err != nil {
			return nil, err
		}
		// LookPath can return a path that is relative to the agent's working directory. Make it
		// absolute, because the program may start in a different directory.
		if path, err = filepath.Abs(path); err != nil {
			return nil, err
		}
	}
	cmd := &supervise.Command{Path: path, Argv: argv, Dir: dir}
	own := h.inheritedEnv(os.Environ())
	if p.runAsUser != nil {
		cmd.User = &p.runAsUser.User
	}
	if account != nil {
		own = append(own, "HOME="+account.home, "USER="+account.name, "LOGNAME="+account.name)
	}
	cmd.Env = buildEnv(append(own, h.clusterEnv...), dir, payload.Env, p.job.RawJob)
	return cmd, nil
}

// inheritedEnv filters the agent's environment down to the variables that a program inherits.
func (h *execHandler) inheritedEnv(own []string) (list []string) {
	for _, kv := range own {
		key, _, _ := strings.Cut(kv, "=")
		if strings.HasPrefix(key, "ORRERY_") || key == "OLDPWD" {
			continue // ORRERY_* may hold the agent's token, and OLDPWD is shell state
		}
		if slices.ContainsFunc(h.cfg.Env, func(pattern string) bool { return matchesEnvPattern(pattern, key) }) {
			list = append(list, kv)
		}
	}
	return list
}

// defaultInheritedEnv lists variables that only describe the machine and are safe for every program
// to inherit.
var defaultInheritedEnv = []string{"PATH", "HOME", "USER", "LOGNAME", "SHELL", "LANG", "LANGUAGE", "LC_*", "TZ", "TMPDIR", "SystemRoot", "TEMP", "TMP", "PATHEXT"}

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
//   - The inherited variables, from the "own" parameter.
//   - The job's secrets.
//   - The variables that describe the job.
//   - The payload's variables, from the "added" parameter.
func buildEnv(own []string, dir string, added map[string]scalarText, j *agent.RawJob) []string {
	env := make(map[string]string, len(own)+8)
	for _, kv := range own {
		key, value, _ := strings.Cut(kv, "=")
		env[key] = value
	}
	maps.Copy(env, j.Secrets())
	env["PWD"] = dir
	if parent := traceparent.Sanitize(j.Traceparent); parent != "" {
		env["TRACEPARENT"] = parent
	}
	if !j.IsCall() {
		env["ORRERY_ATTEMPT"] = strconv.Itoa(j.Attempt)
	}
	if j.ID != 0 {
		env["ORRERY_JOB_ID"] = j.ID.String()
		env["ORRERY_FENCE"] = strconv.FormatUint(uint64(j.Fence), 10)
	}
	if j.Schedule != "" {
		env["ORRERY_SCHEDULE"] = j.Schedule
	}
	if !j.Tick.IsZero() {
		env["ORRERY_TICK"] = j.Tick.Format(time.RFC3339)
	}
	if j.Batch != 0 {
		env["ORRERY_BATCH"] = j.Batch.String()
	}
	if j.CallbackOf != 0 {
		env["ORRERY_CALLBACK_OF"] = j.CallbackOf.String()
	}
	for key, value := range added {
		env[key] = string(value)
	}
	list := make([]string, 0, len(env))
	for _, key := range slices.Sorted(maps.Keys(env)) {
		list = append(list, key+"="+env[key])
	}
	return list
}

// describeStartError explains why a program could not be started.
func describeStartError(p *execPayload, err error) string {
	if p.Dir != "" {
		if info, statErr := os.Stat(p.Dir); statErr != nil || !info.IsDir() {
			return fmt.Sprintf("cannot start %s: directory %s does not exist on this agent", p.Argv[0], p.Dir)
		}
	}
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Sprintf("program %s was not found in this agent's PATH", p.Argv[0])
	}
	return fmt.Sprintf("cannot start %s: %s", p.Argv[0], err)
}
