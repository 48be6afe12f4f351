//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// Documentation pages use ports 7700 to 7799. For each page, these ports are mapped to a separate
// block of 100 real ports. The blocks lie below the range from which the kernel assigns ephemeral
// ports.
const (
	firstPortBlock = 14000
	lastPortBlock  = 19900
)

var documentedPortPattern = regexp.MustCompile(`\b77\d\d\b`)

// orreryWrapper is a script that stands in for the orrery program. If a command starts a node
// without an HTTP address, the script adds --http with the port that the sandbox uses in place of
// 7700.
const orreryWrapper = `#!/usr/bin/env bash
if [[ $1 == dev || $1 == server ]] && [[ -z $ORRERY_HTTP && ! " $* " =~ \ --http[\ =] ]]; then
	config=$ORRERY_CONFIG
	if [[ " $* " =~ \ --config[\ =]([^ ]+) ]]; then config=${BASH_REMATCH[1]}; fi
	grep -qs '^http:' "$config" || set -- "$@" --http 127.0.0.1:7700
fi
exec "$DOCS_BINARY" "$@"
`

// sandbox isolates the examples of one page from those of the others.
type sandbox struct {
	// root is the sandbox's top directory. It contains the working directory, which is named
	// "example", and the support files that a reader of the page would not see.
	root     string
	basePort int
	// portLock reserves the sandbox's port range by listening on the last port of the range. Any
	// other sandbox, even in another process, then fails to listen on that port and cannot take the
	// range.
	portLock net.Listener
	env      []string
}

func newSandbox(ctx context.Context, cfg config, steps []step) (*sandbox, error) {
	root, err := os.MkdirTemp("", "orrery-docs-")
	if err != nil {
		return nil, err
	}

	s := &sandbox{root: root}
	err = s.reservePorts(ctx)
	if err == nil {
		err = s.prepare(ctx, cfg, steps)
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *sandbox) close() {
	if s.portLock != nil {
		_ = s.portLock.Close()
	}
	_ = os.RemoveAll(s.root)
}

func (s *sandbox) path(name string) string { return filepath.Join(s.root, name) }

// reservePorts claims the first free block of ports (see portLock). It also skips a block whose first
// port is in use, because the page's default node needs that port.
func (s *sandbox) reservePorts(ctx context.Context) error {
	for s.basePort = firstPortBlock; s.basePort <= lastPortBlock; s.basePort += 100 {
		lock, err := new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprint("127.0.0.1:", s.basePort+99))
		if err != nil {
			continue
		}
		if !isListening(ctx, strconv.Itoa(s.basePort)) {
			s.portLock = lock
			return nil
		}
		_ = lock.Close()
	}
	return fmt.Errorf("no block of ports between %d and %d is free", firstPortBlock, lastPortBlock)
}

func isListening(ctx context.Context, port string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:"+port)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// mapPorts replaces documented ports with real ones.
func (s *sandbox) mapPorts(text string) string {
	return documentedPortPattern.ReplaceAllStringFunc(text, func(port string) string {
		return strconv.Itoa(s.basePort/100) + port[2:]
	})
}

// unmapPorts replaces real ports with documented ones, so that output can be pasted into a page.
func (s *sandbox) unmapPorts(text string) string {
	return regexp.MustCompile(fmt.Sprintf(`:%d(\d\d)\b`, s.basePort/100)).ReplaceAllString(text, ":77$1")
}

// write creates a file below the sandbox root, replacing the documented ports in its content with
// real ones. A script is made executable.
func (s *sandbox) write(name, content string) error {
	mode := os.FileMode(0o600)
	if strings.HasPrefix(content, "#!") {
		mode = 0o700
	}
	if err := os.MkdirAll(filepath.Dir(s.path(name)), 0o700); err != nil {
		return err
	}
	return writeFileBetweenForks(s.path(name), []byte(s.mapPorts(content)), mode)
}

// writeFileBetweenForks is like os.WriteFile, but prevents other pages from forking while the file is
// open. A child process would hold the descriptor until it calls exec, and running the file would
// fail with "text file busy" until then. See https://go.dev/issue/22315.
func writeFileBetweenForks(name string, content []byte, mode os.FileMode) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(name, content, mode)
}

func (s *sandbox) prepare(ctx context.Context, cfg config, steps []step) error {
	inherited := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ORRERY_") })
	s.env = append(inherited,
		"TMPDIR="+s.path("tmp"), // nodes warn about any rescue files in the temporary directory
		"PATH="+s.path("bin")+":"+os.Getenv("PATH"),
		"HOME="+s.root,
		"XDG_CONFIG_HOME="+s.path(".config"),
		"XDG_CACHE_HOME="+s.path(".cache"),
		"TZ=UTC",
		"DOCS_BINARY="+cfg.binary,
		s.mapPorts("ORRERY_ADDR=http://127.0.0.1:7700"),
	)

	err := errors.Join(
		os.Mkdir(s.path("example"), 0o700),
		os.Mkdir(s.path("tmp"), 0o700),
		s.write("bin/orrery", orreryWrapper),
		// Turn off curl's progress meter, so that the output matches what a reader sees in a terminal.
		s.write(".curlrc", "no-progress-meter\n"),
	)

	uses := func(expr string) bool {
		pattern := regexp.MustCompile(expr)
		return slices.ContainsFunc(steps, func(st step) bool { return pattern.MatchString(st.file + st.command) })
	}
	if err == nil && uses(clusterScript) {
		s.env = append(s.env, "ORRERY_BINARY="+cfg.binary)
		err = s.copyFiles(filepath.Join(cfg.repo, clusterScript), "example/"+clusterScript)
	}
	if err == nil && uses(`\.go$|\bgo (run|build|test)\b`) {
		err = s.installGoSDK(ctx, cfg.repo)
	}
	if err == nil && uses(`\.py$|\bpython3?\b`) {
		err = s.installPythonSDK(ctx, cfg.repo)
	}
	if err == nil && uses(`\.m?[jt]s$|^node `) {
		err = s.installNodeSDK(ctx, cfg.repo)
	}
	return err
}

// copyFiles copies a file or directory into the sandbox. It replaces documented ports with real
// ones, so the default address in a copied SDK points to this page's node.
func (s *sandbox) copyFiles(from, to string) error {
	return filepath.WalkDir(from, func(file string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Ext(file) == ".pyc" {
			return err
		}
		content, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		return s.write(to+strings.TrimPrefix(file, from), string(content))
	})
}

// These patterns match a directory and the Go version in go.work.
var (
	workspaceDirPattern = regexp.MustCompile(`(?m)[ \t]\.(/\S+)?$`)
	goDirectivePattern  = regexp.MustCompile(`(?m)^go .*\n`)
)

// installGoSDK lets a page's examples import the Go SDK from the repository. It turns the working
// directory into a Go module, and adds that module to a copy of the repository's workspace.
func (s *sandbox) installGoSDK(ctx context.Context, repo string) error {
	// The sandbox changes HOME, so look up the go command's current settings and cache locations
	// and pass them on explicitly.
	out, err := exec.CommandContext(ctx, "go", "env", "-json", "GOENV", "GOCACHE", "GOMODCACHE", "GOPATH", "GOFLAGS").Output()
	if err != nil {
		return fmt.Errorf("go env: %w", err)
	}
	var env map[string]string
	if err := json.Unmarshal(out, &env); err != nil {
		return fmt.Errorf("go env: %w", err)
	}
	env["GOFLAGS"] += " -trimpath -overlay=" + s.path("overlay.json")
	env["GOWORK"] = s.path("go.work")
	for name, value := range env {
		s.env = append(s.env, name+"="+value)
	}

	workspace, err := os.ReadFile(filepath.Join(repo, "go.work"))
	if err != nil {
		return err
	}
	workspace = workspaceDirPattern.ReplaceAllFunc(workspace, func(dir []byte) []byte {
		return fmt.Appendf(nil, " %q", filepath.Join(repo, strings.TrimSpace(string(dir))))
	})

	// The SDK's default address must point to this page's node, but the repository must not change. A build
	// overlay therefore substitutes a copy of that one file, in which the port is mapped.
	defaults := filepath.Join(repo, "sdk/go/internal/connection/environment.go") // defines the default address
	return errors.Join(
		s.copyFiles(defaults, "environment.go"),
		os.WriteFile(s.path("overlay.json"), fmt.Appendf(nil, `{"Replace": {%q: %q}}`, defaults, s.path("environment.go")), 0o600),
		os.WriteFile(s.path("go.work"), append(workspace, "use ./example\n"...), 0o600),
		s.write("example/go.mod", "module example\n\n"+string(goDirectivePattern.Find(workspace))),
	)
}

func (s *sandbox) installPythonSDK(ctx context.Context, repo string) error {
	s.env = append(s.env, "PYTHONPATH="+s.path("python"), "PYTHONUNBUFFERED=1")
	cmd := exec.CommandContext(ctx, filepath.Join(repo, "scripts/python-env.sh"))
	cmd.Stderr = os.Stderr
	envDir, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("create the Python environment: %w", err)
	}

	// Use scripts instead of symbolic links, because Python locates a virtual environment by the path
	// that it was started with.
	launcher := func(name, args string) error {
		script := fmt.Appendf(nil, "#!/bin/sh\nexec '%s/bin/python' %s \"$@\"\n", strings.TrimSpace(string(envDir)), args)
		return writeFileBetweenForks(s.path("bin/"+name), script, 0o700)
	}

	return errors.Join(
		s.copyFiles(filepath.Join(repo, "sdk/python/orrery"), "python/orrery"),
		launcher("python", ""), launcher("python3", ""), launcher("celery", "-m celery"),
		launcher("orrery-worker", "-m orrery"), launcher("pytest", "-m pytest -p orrery.pytest_plugin"),
	)
}

// nodeSDKBuild compiles the Node.js SDK once for all pages.
var nodeSDKBuild struct {
	once sync.Once
	err  error
}

func (s *sandbox) installNodeSDK(ctx context.Context, repo string) error {
	sdk := filepath.Join(repo, "sdk/node")
	nodeSDKBuild.once.Do(func() {
		cmd := exec.CommandContext(ctx, "bash", "-ec", `
			[[ -d node_modules ]] || npm ci --ignore-scripts --no-audit --no-fund
			[[ -e dist/index.js && -z $(find src -newer dist/index.js) ]] || npm run build`)
		cmd.Dir = sdk
		if out, err := cmd.CombinedOutput(); err != nil {
			nodeSDKBuild.err = fmt.Errorf("build the Node.js SDK: %w\n%s", err, out)
		}
	})

	return errors.Join(nodeSDKBuild.err,
		s.copyFiles(filepath.Join(sdk, "dist"), "node_modules/@orrery-io/sdk/dist"),
		s.copyFiles(filepath.Join(sdk, "package.json"), "node_modules/@orrery-io/sdk/package.json"),
		os.Symlink(filepath.Join(sdk, "node_modules"), s.path("node_modules/@orrery-io/sdk/node_modules")),
	)
}
