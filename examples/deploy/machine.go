package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/orrery-io/orrery/sdk/go/agent"
)

// InstallArgs is the payload of the jobs.
type InstallArgs struct{ Version string }

// AppState is what a machine says of its app.
type AppState struct {
	// Version is "" when nothing is installed.
	Version string
	Healthy bool
	// Output is what the app says of itself.
	Output string
}

// appInstaller keeps the app's versions in installDir/releases. The symbolic link installDir/current
// points to the active one.
type appInstaller struct{ artifactsDir, installDir string }

func (m appInstaller) registerHandlers(a *agent.Agent) {
	agent.Handle(a, "app.install", m.install)
	agent.Handle(a, "app.state", m.appState)
}

// install may be executed again, after a crash at any line: a release appears with one rename,
// and so does the link.
func (m appInstaller) install(_ context.Context, j *agent.Job[InstallArgs]) (any, error) {
	version := j.Args.Version
	if !fs.ValidPath(version) || strings.Contains(version, "/") || version == "." {
		return nil, agent.Permanent(fmt.Errorf("%q is no version", version))
	}
	release := filepath.Join(m.installDir, "releases", version)
	if _, err := os.Stat(release); errors.Is(err, fs.ErrNotExist) {
		j.Logf("copying %s", version)
		tmpDir := release + ".half"
		if err := errors.Join(os.MkdirAll(filepath.Dir(release), 0o755), os.RemoveAll(tmpDir), os.CopyFS(tmpDir, os.DirFS(filepath.Join(m.artifactsDir, version)))); err != nil {
			return nil, err
		}
		if err := os.Rename(tmpDir, release); err != nil {
			return nil, err
		}
	}
	link := filepath.Join(m.installDir, "next")
	_ = os.Remove(link) // of an attempt that was cut short
	if err := os.Symlink(filepath.Join("releases", version), link); err != nil {
		return nil, err
	}
	return nil, os.Rename(link, filepath.Join(m.installDir, "current"))
}

// appState answers calls: it asks the app that is in force.
func (m appInstaller) appState(ctx context.Context, _ *agent.Job[any]) (AppState, error) {
	release, err := os.Readlink(filepath.Join(m.installDir, "current"))
	if errors.Is(err, fs.ErrNotExist) {
		return AppState{}, nil
	}
	if err != nil {
		return AppState{}, err
	}
	out, err := exec.CommandContext(ctx, filepath.Join(m.installDir, release, "app"), "check").CombinedOutput()
	return AppState{Version: filepath.Base(release), Healthy: err == nil, Output: strings.TrimSpace(string(out))}, nil
}
