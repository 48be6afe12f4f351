package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
)

// programFinder locates the server binaries on this machine.
type programFinder struct {
	// preferredDir, if not empty, is searched first.
	preferredDir string
}

// missingProgramError reports that a program is not installed.
type missingProgramError struct{ program string }

// debianPackages maps programs to the Debian packages that provide them. Programs that are not
// listed are built from source by scripts/peers.sh. That includes nats-server, because Debian's
// version is too old to support sync_interval.
var debianPackages = map[string]string{
	"postgres":     "postgresql",
	"initdb":       "postgresql",
	"redis-server": "redis-server",
	"beanstalkd":   "beanstalkd",
}

func (e *missingProgramError) Error() string {
	if p := debianPackages[e.program]; p != "" {
		return fmt.Sprintf("%s is not installed; run `apt-get install %s`", e.program, p)
	}
	return fmt.Sprintf("%s was not found; run `scripts/bench.sh --peers`, which builds it", e.program)
}

// find returns the path of a program. It searches preferredDir, then PATH, and finally the
// directories outside PATH where Debian installs some servers. If those directories contain several
// versions of the program, find prefers the newest.
func (p programFinder) find(name string) (string, error) {
	if p.preferredDir != "" {
		if path, err := exec.LookPath(filepath.Join(p.preferredDir, name)); err == nil {
			return filepath.Abs(path)
		}
	}
	if path, err := exec.LookPath(name); err == nil {
		return path, nil
	}
	for _, pattern := range []string{"/usr/sbin", "/usr/local/sbin", "/usr/lib/postgresql/*/bin"} {
		found, _ := filepath.Glob(filepath.Join(pattern, name)) // Glob fails only for an invalid pattern
		slices.Sort(found)
		for _, path := range slices.Backward(found) {
			if path, err := exec.LookPath(path); err == nil {
				return path, nil
			}
		}
	}
	return "", &missingProgramError{name}
}

// version runs a program with the given flag and returns its version.
func (p programFinder) version(ctx context.Context, program, flag string) (string, error) {
	path, err := p.find(program)
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(ctx, path, flag).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", program, flag, err)
	}
	return parseVersion(string(out))
}

var versionPattern = regexp.MustCompile(`devel|\d+(\.\d+)+`)

// parseVersion returns the first version number in text. It also accepts "devel", which Go programs
// report when they are built without a version.
func parseVersion(text string) (string, error) {
	v := versionPattern.FindString(text)
	if v == "" {
		return "", errors.New("the program's output contains no version")
	}
	return v, nil
}

// moduleVersion returns the version of a module that this program was built with, or "?".
func moduleVersion(path string) string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "?"
	}
	i := slices.IndexFunc(info.Deps, func(m *debug.Module) bool { return m.Path == path })
	if i < 0 {
		return "?"
	}
	return info.Deps[i].Version
}
