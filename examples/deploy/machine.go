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

// InstallArgs is the payload of an app.install job.
type InstallArgs struct{ Version string }

// AppState is a machine's reply to an app.state call.
type AppState struct {
	// Version is "" when nothing is installed.
	Version string
	Healthy bool
	// Output is the output of the app's health check.
	Output string
}

// appInstaller keeps the app's versions in installDir/releases. The symbolic link
// installDir/current points to the active version.
type appInstaller struct{ artifactsDir, installDir string }

func (m appInstaller) registerHandlers(a *agent.Agent) {
	agent.Handle(a, "app.install", m.install)
	agent.Handle(a, "app.state", m.appState)
}

// install installs the requested version and makes it the active version. It is safe to run again
// after a crash at any point, because it uses atomic renames to create the release directory and to
// switch the "current" link.
func (m appInstaller) install(_ context.Context, j *agent.Job[InstallArgs]) (any, error) {
	version := j.Args.Version
	if !fs.ValidPath(version) || strings.Contains(version, "/") || version == "." {
		return nil, agent.Permanent(fmt.Errorf("invalid version %q", version))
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
	_ = os.Remove(link) // an interrupted attempt may have left it behind
	if err := os.Symlink(filepath.Join("releases", version), link); err != nil {
		return nil, err
	}
	return nil, os.Rename(link, filepath.Join(m.installDir, "current"))
}

// appState handles app.state calls. It runs the health check of the active version.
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
