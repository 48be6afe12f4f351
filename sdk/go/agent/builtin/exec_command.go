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
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// execPayload is the payload of exec.
type execPayload struct {
	Argv    []stringOrNumber          `json:"argv"`
	Env     map[string]stringOrNumber `json:"env"`
	Dir     string                    `json:"dir"`
	Stdin   string                    `json:"stdin"`
	Timeout job.Duration              `json:"timeout"`
	User    string                    `json:"user"`
	Group   string                    `json:"group"`
	Limits  Limits                    `json:"limits"`
	// Raw sends stdout as it is, as the answer or the output, instead of logging and returning it.
	Raw bool `json:"raw"`
	// Files are put into a folder of its own before, and Outputs taken out of it after. Without
	// any it has no such folder.
	Files   map[string]textOrBase64 `json:"files"`
	Outputs []string                `json:"outputs"`
}

// stringOrNumber is a text, which may be written as a number: [sleep, 5] in YAML has one.
type stringOrNumber string

// UnmarshalJSON takes a number as it is written.
func (n *stringOrNumber) UnmarshalJSON(b []byte) error {
	if b[0] == '-' || b[0] >= '0' && b[0] <= '9' {
		*n = stringOrNumber(b)
		return nil
	}
	return json.Unmarshal(b, (*string)(n))
}

// argvStrings are the arguments as texts.
func (p *execPayload) argvStrings() []string {
	argv := make([]string, len(p.Argv))
	for i, w := range p.Argv {
		argv[i] = string(w)
	}
	return argv
}

// validate says what can't be run.
func (p *execPayload) validate() error {
	if len(p.Argv) == 0 || p.Argv[0] == "" {
		return badPayloadError("must name a program, as in {\"argv\":[\"ls\",\"-l\"]}")
	}
	for i, arg := range p.Argv {
		if strings.ContainsRune(string(arg), 0) {
			return badPayloadError("has a NUL byte in argv[%d]", i)
		}
	}
	for key, value := range p.Env {
		if key == "" || strings.ContainsAny(key, "=\x00") {
			return badPayloadError("has %q as the name of a variable in env", key)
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
			return badPayloadError("has the file %q, which is not below the program's folder", name)
		}
	}
	for _, name := range p.Outputs {
		if escapesDir(name) {
			return badPayloadError("has the output %q, which is not below the program's folder", name)
		}
	}
	if p.needsWorkdir() && p.Dir != "" && escapesDir(p.Dir) {
		return badPayloadError("has files or outputs, so \"dir\" must be below the program's own folder, as in \"src\"")
	}
	return p.Limits.validate()
}

// needsWorkdir reports whether the program starts in a folder of its own.
func (p *execPayload) needsWorkdir() bool { return len(p.Files)+len(p.Outputs) > 0 }

// buildCommand finds the program and the folder.
func (h *execHandler) buildCommand(payload *execPayload, p *execProcess) (*supervise.Command, error) {
	dir, base := payload.Dir, ""
	switch {
	case p.workdir != nil:
		base = p.workdir.path
	case dir == "" && p.runAsUser != nil:
		base = p.runAsUser.defaultDir()
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(base, dir)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	argv := payload.argvStrings()
	path := argv[0]
	if filepath.Base(path) == path {
		if path, err = exec.LookPath(path); err != nil {
			return nil, err
		}
		// A folder in PATH that is not absolute is the agent's, not below dir.
		if path, err = filepath.Abs(path); err != nil {
			return nil, err
		}
	}
	cmd := &supervise.Command{Path: path, Argv: argv, Dir: dir}
	own := h.inheritedEnv(os.Environ())
	if p.runAsUser != nil {
		cmd.User = &p.runAsUser.User
		own = append(own, "HOME="+p.runAsUser.home, "USER="+p.runAsUser.name, "LOGNAME="+p.runAsUser.name)
	}
	cmd.Env = buildEnv(append(own, h.clusterEnv...), dir, payload.Env, p.job.RawJob)
	return cmd, nil
}

// inheritedEnv are the agent's variables that a program gets.
func (h *execHandler) inheritedEnv(own []string) (list []string) {
	for _, kv := range own {
		key, _, _ := strings.Cut(kv, "=")
		if strings.HasPrefix(key, "ORRERY_") || key == "OLDPWD" {
			continue // one may be the agent's token, the other is the shell's
		}
		if slices.ContainsFunc(h.cfg.Env, func(pattern string) bool { return matchesEnvPattern(pattern, key) }) {
			list = append(list, kv)
		}
	}
	return list
}

// defaultInheritedEnv are the variables that say nothing but what the machine is like.
var defaultInheritedEnv = []string{"PATH", "HOME", "USER", "LOGNAME", "SHELL", "LANG", "LANGUAGE", "LC_*", "TZ", "TMPDIR", "SystemRoot", "TEMP", "TMP", "PATHEXT"}

// matchesEnvPattern reports whether a name fits a pattern, which may end with a star.
func matchesEnvPattern(pattern, name string) bool {
	if start, ok := strings.CutSuffix(pattern, "*"); ok {
		return strings.HasPrefix(name, start)
	}
	return pattern == name
}

// buildEnv is what the program gets: what the agent gives it, then what is known of the job, then
// what the payload adds.
func buildEnv(own []string, dir string, added map[string]stringOrNumber, j *agent.RawJob) []string {
	env := make(map[string]string, len(own)+8)
	for _, kv := range own {
		key, value, _ := strings.Cut(kv, "=")
		env[key] = value
	}
	env["PWD"] = dir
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

// describeStartError says why a program could not be started.
func describeStartError(p *execPayload, err error) string {
	if p.Dir != "" {
		if info, statErr := os.Stat(p.Dir); statErr != nil || !info.IsDir() {
			return fmt.Sprintf("%s cannot be started: there is no folder %s on this agent", p.Argv[0], p.Dir)
		}
	}
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Sprintf("there is no program %s in the PATH of this agent", p.Argv[0])
	}
	return fmt.Sprintf("%s cannot be started: %s", p.Argv[0], err)
}
