package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rogpeppe/go-internal/lockedfile"
	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
)

// app holds the state that all commands share: the standard streams, the environment and the global
// flags.
type app struct {
	stdin         io.Reader
	out           *output.Printer
	getenv        func(string) string
	hangupHandler *SIGHUPHandler
	// args is the command line, without the program name.
	args []string
	// ownsProcess allows changes to the whole process: signal handlers and garbage collector settings.
	ownsProcess bool
	// Tests replace newServer and dial to use an in-memory network. dial is nil by default.
	newServer func(server.Config) (*server.Server, error)
	dial      func(ctx context.Context, network, addr string) (net.Conn, error)

	// daemonOutput and endStartup are nil unless the command has called initDaemonOutput.
	daemonOutput atomic.Pointer[daemonOutput]
	endStartup   func()

	addrsFlag     []string
	tokenFileFlag string
	namespaceFlag string
	caFileFlag    string
	pinsFlag      []string
	insecureFlag  bool
	contextFlag   string

	// contextName and contextToken are set by applyContext if the command uses a saved context.
	contextName, contextToken string
	contextIsBackup           bool

	// defaultEnqueueTimeout applies if ORRERY_ENQUEUE_TIMEOUT is not set. Zero selects the SDK's default.
	defaultEnqueueTimeout time.Duration

	// client is set before a command runs, if needsClient reports true for it.
	client *client.Client

	// staleReads counts the responses that may have been stale.
	staleReads atomic.Int64
}

func newApp(env Env) *app {
	a := &app{stdin: env.In, getenv: env.Getenv, hangupHandler: env.HangupHandler, newServer: server.New}
	a.out = &output.Printer{Stdout: env.Out, Stderr: env.Err, FormatCommand: a.command}
	return a
}

// newClient returns a client configured from the global flags and the environment.
func (a *app) newClient() (*client.Client, error) {
	cfg, err := a.loadClientConfig()
	if err != nil {
		return nil, err
	}
	return newClientFromConfig(cfg)
}

func (a *app) newClientWithToken(token string) (*client.Client, error) {
	return newClientFromConfig(a.clientConfig(token))
}

func newClientFromConfig(cfg client.Config) (*client.Client, error) {
	c, err := client.New(withoutUnusedTrust(cfg))
	if err != nil {
		return nil, exit.Usagef("%s", err)
	}
	return c, nil
}

// withoutUnusedTrust removes the CA file and the pins from cfg if no address uses HTTPS. Such settings often
// come from environment variables that are meant for another cluster, and the client would warn about them.
//
// The pins stay if there is a token and no --insecure. They then make the client refuse to send that token
// over plain HTTP.
func withoutUnusedTrust(cfg client.Config) client.Config {
	isHTTPS := func(addr string) bool { return strings.Contains(strings.ToLower(addr), "https://") }
	if isHTTPS(cfg.Addr) || slices.ContainsFunc(cfg.Addrs, isHTTPS) {
		return cfg
	}

	cfg.CAFile = ""
	if pinsProtectToken := cfg.Token != "" && !cfg.Insecure; !pinsProtectToken {
		cfg.Pins = nil
	}
	return cfg
}

// loadClientConfig returns the settings from the global flags and the environment.
func (a *app) loadClientConfig() (client.Config, error) {
	token, err := a.loadToken()
	if err != nil {
		return client.Config{}, err
	}

	cfg := a.clientConfig(token)
	if !a.usesContextToken() {
		cfg.TokenFile = a.tokenPath()
	}

	cfg.EnqueueTimeout = a.defaultEnqueueTimeout
	if text := a.getenv("ORRERY_ENQUEUE_TIMEOUT"); text != "" {
		cfg.EnqueueTimeout, err = time.ParseDuration(text)
		if err != nil || cfg.EnqueueTimeout <= 0 {
			return cfg, exit.Usagef("invalid ORRERY_ENQUEUE_TIMEOUT %q; use a positive duration such as 5s", text)
		}
	}
	return cfg, nil
}

// readCurrent repeats a read until its result is not stale, so that a command that polls for an outcome
// does not act on old data. A result does not say whether it is stale, but the client's OnStale hook
// counts such responses in a.staleReads. The read was current if that count has not changed.
func readCurrent[T any](ctx context.Context, a *app, read func() (T, error)) (T, error) {
	for {
		before := a.staleReads.Load()
		result, err := read()
		if err != nil || a.staleReads.Load() == before {
			return result, err
		}
		if !ctxutil.Sleep(ctx, time.Second) {
			return result, context.Cause(ctx)
		}
	}
}

// nodeAddrs returns the node addresses from --addr or ORRERY_ADDR, or the default address.
func (a *app) nodeAddrs() []string {
	if len(a.addrsFlag) > 0 {
		return a.addrsFlag
	}
	if env := a.getenv("ORRERY_ADDR"); env != "" {
		return strings.Split(env, ",")
	}
	return []string{client.DefaultAddr}
}

// activeNamespace returns the namespace from --namespace or ORRERY_NAMESPACE, or "" for the default
// namespace.
func (a *app) activeNamespace() string { return cmp.Or(a.namespaceFlag, a.getenv("ORRERY_NAMESPACE")) }

// tokenPath returns the token file from --token-file or ORRERY_TOKEN_FILE, or "".
func (a *app) tokenPath() string { return cmp.Or(a.tokenFileFlag, a.getenv("ORRERY_TOKEN_FILE")) }

// usesContextToken reports whether the saved context's token takes precedence over a token from the
// environment. That is the case if the environment's token probably belongs to another cluster:
//   - The context is an open backup, and the environment describes the live cluster.
//   - The user chose a context although ORRERY_ADDR is set, and passed no --token-file. The environment's
//     token then belongs to the cluster at ORRERY_ADDR.
func (a *app) usesContextToken() bool {
	if a.contextIsBackup {
		return true
	}
	return a.contextName != "" && a.tokenFileFlag == "" && a.getenv("ORRERY_ADDR") != ""
}

// loadToken returns the token from the token file, or else from ORRERY_TOKEN, or else from the
// saved context. The token may be empty.
func (a *app) loadToken() (string, error) {
	if a.usesContextToken() {
		return a.contextToken, nil
	}

	file := a.tokenPath()
	// Catch a token that was passed in place of a file name. The error from reading the file would print it.
	if token.IsIssued(file) {
		if _, err := os.Stat(file); err != nil {
			return "", exit.Usagef("the name of the token file looks like a token; put the token in a file or in ORRERY_TOKEN")
		}
	}

	if file != "" {
		secret, err := token.ReadFirstSecret(file)
		if err != nil {
			const hint = "specify a file that contains your token; an administrator can create one with `orrery token create`"
			return "", exit.Failuref(hint, "%s", err)
		}
		return secret, nil
	}
	return cmp.Or(strings.TrimSpace(a.getenv("ORRERY_TOKEN")), a.contextToken), nil
}

// loadTokenWithCreateHint is like loadToken, but is meant for commands that start a node. If the
// token file does not exist, the error explains how to create the file.
func (a *app) loadTokenWithCreateHint() (string, error) {
	file := a.tokenPath()
	if _, err := os.Stat(file); file != "" && errors.Is(err, fs.ErrNotExist) {
		hint := fmt.Sprintf("create it with `(umask 077; head -c 24 /dev/urandom | base64 > %s)`, or copy it from another node of the cluster", file)
		return "", exit.Failuref(hint, "token file %s does not exist", file)
	}

	secret, err := a.loadToken()
	if e, ok := errors.AsType[*exit.Error](err); ok {
		e.Hint = "" // loadToken suggests `orrery token create`, which needs a node that is already running
	}
	return secret, err
}

// caFilePath returns the CA certificate file from --ca-file or ORRERY_CA_FILE.
func (a *app) caFilePath() string { return cmp.Or(a.caFileFlag, a.getenv("ORRERY_CA_FILE")) }

// keyPins returns the public key pins from --pin, or else from ORRERY_PIN. The context of an open backup
// ignores that variable, because it describes the live cluster.
func (a *app) keyPins() []string {
	if env := a.getenv("ORRERY_PIN"); len(a.pinsFlag) == 0 && env != "" && !a.contextIsBackup {
		return strings.Split(env, ",")
	}
	return a.pinsFlag
}

func (a *app) isInsecure() bool {
	inEnvironment, _ := strconv.ParseBool(a.getenv("ORRERY_INSECURE")) // an invalid value means false
	return a.insecureFlag || inEnvironment
}

// configFilePath returns the path of a file in the user's configuration directory.
func (a *app) configFilePath(name string) (string, error) {
	dir := a.getenv("XDG_CONFIG_HOME")
	if home := cmp.Or(a.getenv("HOME"), a.getenv("USERPROFILE")); dir == "" && home != "" {
		dir = filepath.Join(home, ".config")
	}
	if dir == "" {
		return "", exit.Failuref("set HOME or XDG_CONFIG_HOME", "cannot determine the configuration directory for %s", name)
	}
	return filepath.Join(dir, "orrery", name), nil
}

func (a *app) clientConfig(token string) client.Config {
	var warnedAboutThrottling atomic.Bool
	return client.Config{
		Addrs:             a.nodeAddrs(),
		Token:             token,
		CAFile:            a.caFilePath(),
		Pins:              a.keyPins(),
		Insecure:          a.isInsecure(),
		Namespace:         a.activeNamespace(),
		UserAgent:         "orrery/" + version(),
		IgnoreEnvironment: true, // the CLI has already chosen between flags, variables and the saved context
		Dial:              a.dial,
		Tracer:            inheritedTrace(a.getenv("TRACEPARENT")),
		OnStale: func(addr string) {
			if a.staleReads.Add(1) == 1 {
				a.out.StderrPrintf("warning: %s cannot catch up with a leader, so its data may be stale\n", addr)
			}
		},
		OnThrottled: func(e *client.Error) {
			needsOperator := e.Code == job.CodeQuotaExceeded || e.Code == "disk_low"
			if needsOperator && !a.out.JSONMode && !warnedAboutThrottling.Swap(true) {
				a.out.StderrPrintf("%s; retrying\n", output.Sanitize(e.Detail))
			}
		},
	}
}

// updateConfigFile loads, changes and replaces a YAML file in the user's configuration directory, while
// other commands wait. Only the user can read the file.
func updateConfigFile[T any](a *app, name string, load func() (T, error), change func(T) error) error {
	file, err := a.configFilePath(name)
	if err != nil {
		return err
	}
	if err := atomicfs.MkdirUnversioned(filepath.Dir(file)); err != nil {
		return err
	}

	unlock, err := lockedfile.MutexAt(filepath.Join(filepath.Dir(file), "lock")).Lock()
	if err != nil {
		return err
	}
	defer unlock()

	content, err := load()
	if err != nil {
		return err
	}
	if err := change(content); err != nil {
		return err
	}

	text, err := yaml.Marshal(content)
	if err != nil {
		return err
	}
	return atomicfs.WriteFile(file, text)
}
