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

// programFinder finds the servers on this machine.
type programFinder struct {
	// preferredDir is a folder that is searched before all others; empty for none.
	preferredDir string
}

// missingProgramError means that a program is not on this machine.
type missingProgramError struct{ program string }

// debianPackages are those of Debian that bring a program. Others are built from source by
// scripts/bench.sh; Debian's nats-server is too old for sync_interval.
var debianPackages = map[string]string{
	"postgres":     "postgresql",
	"initdb":       "postgresql",
	"redis-server": "redis-server",
	"beanstalkd":   "beanstalkd",
}

func (e *missingProgramError) Error() string {
	if p := debianPackages[e.program]; p != "" {
		return fmt.Sprintf("%s is not installed; `apt-get install %s` brings it", e.program, p)
	}
	return fmt.Sprintf("%s is not there; `scripts/bench.sh --peers` builds it", e.program)
}

// find returns the path of a program. Debian has servers in folders that are not in
// everybody's PATH; of several versions the newest counts.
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
		found, _ := filepath.Glob(filepath.Join(pattern, name)) // the patterns are good ones
		slices.Sort(found)
		for _, path := range slices.Backward(found) {
			if path, err := exec.LookPath(path); err == nil {
				return path, nil
			}
		}
	}
	return "", &missingProgramError{name}
}

// version asks a program for its version.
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

// parseVersion returns the first version number of a text; devel is what Go programs call
// themselves that were built from a tree without one.
func parseVersion(text string) (string, error) {
	v := versionPattern.FindString(text)
	if v == "" {
		return "", errors.New("there is no version in what the program says of itself")
	}
	return v, nil
}

// moduleVersion is that of a client that this program was built with.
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
