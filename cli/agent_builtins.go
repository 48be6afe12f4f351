package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/builtin"
)

// builtinHandlerFlags holds the flags that enable and configure the optional built-in handlers.
// Only echo, sleep and fail are enabled by default.
type builtinHandlerFlags struct {
	// agentConfigFile is the value of --config. The file handlers must not be able to change that file.
	agentConfigFile string

	enableExec               bool
	execConfig               builtin.ExecConfig
	execLimits               map[string]string
	enableHTTP               bool
	httpConfig               builtin.HTTPConfig
	fileConfig               builtin.FileConfig
	fileIncludesAgent        bool
	enableSystemInfoHandlers bool
	serviceConfig            builtin.ServiceConfig
	pushConfig               builtin.PushConfig
	workerPrograms           []string
	selfUpdate               selfUpdateConfig
}

func (b *builtinHandlerFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&b.enableExec, "exec", false, "allow jobs to run commands on this machine")
	flags.StringSliceVar(&b.execConfig.Users, "exec-user", nil,
		"`users` that commands may run as; the first user is the default; requires the agent to run as root")
	flags.StringSliceVar(&b.execConfig.Env, "exec-env", nil,
		"additional environment `variables` to pass from the agent to commands, such as HTTP_PROXY,JAVA_*")
	flags.Var(flagtypes.KeyValues(&b.execLimits), "exec-limit", "resource limit for each command, such as memory=1GiB, cpus=2, processes=200, cpu_time=10m, "+
		"open_files=1000 or file_size=1GiB; may be repeated")
	flags.StringVar(&b.execConfig.Cgroup, "exec-cgroup", "", "cgroup v2 `directory` for commands (default: the agent's own cgroup, if systemd delegates it)")

	flags.BoolVar(&b.enableHTTP, "http-requests", false, "allow jobs to send HTTP requests to public addresses")
	flags.StringSliceVar(&b.httpConfig.Allow, "http-allow", nil,
		"non-public `addresses` that HTTP requests and downloads may reach, such as 10.1.0.0/16,127.0.0.1:9000")

	flags.StringVar(&b.fileConfig.Dir, "file", "", "`directory` in which jobs and \"orrery cp\" may read and write files")
	flags.BoolVar(&b.fileConfig.ReadOnly, "file-read-only", false, "make the --file directory read-only")
	flags.BoolVar(&b.fileIncludesAgent, "file-include-agent-files", false,
		"start even if the --file directory contains the agent's key, token, outbox or trusted keys")

	flags.BoolVar(&b.enableSystemInfoHandlers, "system", false, "allow jobs to read this machine's system information and metrics")
	flags.StringSliceVar(&b.serviceConfig.Units, "service", nil, "systemd `units` that jobs may control, such as nginx,app-*")
	flags.StringArrayVar(&b.workerPrograms, "worker", nil, "`program` that handles jobs using the line protocol on its stdin and stdout; may be repeated")
	flags.StringVar(&b.selfUpdate.publicKeyFile, "update-key", "",
		"enable self-update, and verify updates with the Ed25519 public key in this PEM `file`")
	registerPushFlags(cmd, &b.pushConfig)
}

func registerPushFlags(cmd *cobra.Command, cfg *builtin.PushConfig) {
	cmd.Flags().Var(flagtypes.KeyValues(&cfg.URLs), "push",
		"post the jobs of a type, or of a pattern such as email.*, to an HTTP endpoint, as `type=url`; may be repeated")
	cmd.Flags().StringVar(&cfg.KeyFile, "push-key-file", "", "`file` with the keys that sign --push requests, one whsec_BASE64 key per line")
	cmd.Flags().StringVar(&cfg.HeaderFile, "push-header-file", "", "`file` with headers for --push requests, one \"Name: value\" per line")
}

// addHandlers registers the enabled handlers with ag.
func (b *builtinHandlerFlags) addHandlers(ag *agent.Agent, cfg *agent.Config) error {
	builtin.Register(ag)

	// RegisterUpdate takes the executable on disk to be the running version. Call it before the
	// registrations that may block, during which the file could be replaced.
	if b.selfUpdate.updaterClient != nil {
		err := builtin.RegisterUpdate(ag, builtin.UpdateConfig{
			Key:            b.selfUpdate.publicKey,
			Path:           b.selfUpdate.updaterClient.ExecutablePath,
			Restart:        b.selfUpdate.updaterClient.RequestUpdate,
			Allow:          b.httpConfig.Allow,
			CheckDowngrade: rejectDowngrade,
			Log:            cfg.Log,
		})
		if err != nil {
			return exit.Usagef("--http-allow: %s", err)
		}
	}

	if b.enableExec {
		if err := b.addExecHandler(ag, cfg); err != nil {
			return err
		}
	}

	if b.enableHTTP {
		if err := builtin.RegisterHTTP(ag, b.httpConfig); err != nil {
			return exit.Usagef("--http-allow: %s", err)
		}
	}

	if b.fileConfig.Dir != "" {
		if err := builtin.RegisterFile(ag, b.fileConfig); err != nil {
			return exit.Usagef("--file: %s", err)
		}
		if err := b.checkFileDir(cfg); err != nil {
			return err
		}
	}

	if b.enableSystemInfoHandlers {
		builtin.RegisterSystem(ag)
	}
	if len(b.serviceConfig.Units) > 0 {
		if err := builtin.RegisterService(ag, b.serviceConfig); err != nil {
			return exit.Usagef("--service: %s", err)
		}
	}

	b.pushConfig.Log = cfg.Log
	if err := builtin.RegisterPush(ag, b.pushConfig); err != nil {
		return exit.Usagef("--push: %s", err).
			WithHint("use --push TYPE=URL --push-key-file FILE; /docs/guides/push describes the key and header files")
	}
	return b.addWorkers(ag, cfg)
}

func (b *builtinHandlerFlags) addExecHandler(ag *agent.Agent, cfg *agent.Config) (err error) {
	b.execConfig.Limits, err = builtin.ParseLimits(b.execLimits)
	if err != nil {
		return exit.Usagef("--exec-limit: %s", err)
	}
	b.execConfig.Dialer, err = builtin.PublicDialer(b.httpConfig.Allow)
	if err != nil {
		return exit.Usagef("--http-allow: %s", err)
	}
	b.execConfig.Log = cfg.Log

	builtin.RegisterExec(ag, b.execConfig)
	return nil
}

// workerArgv converts the value of --worker to arguments. Unless the value is the path of a file, it is
// split at spaces outside quotes. Backslashes are literal, as Windows paths require.
func workerArgv(program string) ([]string, error) {
	if info, err := os.Stat(program); err == nil && !info.IsDir() {
		path, err := filepath.Abs(program)
		return []string{path}, err
	}

	quoted := regexp.MustCompile(`"([^"]*)"|'([^']*)'`)
	word := regexp.MustCompile(`(` + quoted.String() + `|\S)+`)
	argv := word.FindAllString(program, -1)
	if len(argv) == 0 {
		return nil, exit.Usagef("--worker is empty; specify a program to run")
	}
	if strings.ContainsAny(quoted.ReplaceAllString(program, ""), `"'`) {
		return nil, exit.Usagef("--worker %s: a closing quote is missing", program)
	}

	for i, arg := range argv {
		argv[i] = quoted.ReplaceAllString(arg, "$1$2") // removes the quotes; only one of the two groups has matched
	}
	return argv, nil
}

// addWorkers starts each --worker program and registers the job types that it handles.
func (b *builtinHandlerFlags) addWorkers(ag *agent.Agent, cfg *agent.Config) error {
	for _, program := range b.workerPrograms {
		argv, err := workerArgv(program)
		if err != nil {
			return err
		}

		worker := builtin.WorkerConfig{Argv: argv, MaxCalls: cfg.Slots, Log: cfg.Log}
		if _, err := builtin.RegisterWorker(ag, worker); err != nil {
			return exit.Failuref("see /docs/guides/worker-processes for a minimal worker program", "--worker %s: %s", program, err)
		}
	}
	return nil
}

// newBuiltinAgent creates an agent with the built-in handlers that the flags enable.
func (a *app) newBuiltinAgent(cfg agent.Config, builtins builtinHandlerFlags) (*agent.Agent, error) {
	cfg.Gauges = builtin.Gauges()
	cfg.Dial = a.dial
	if builtins.selfUpdate.updaterClient != nil {
		cfg.Hooks.Connected = func(string) { builtins.selfUpdate.updaterClient.ReportReady() }
	}
	cfg.IgnoreEnvironment = true // the CLI has already chosen between flags and environment variables

	ag, err := agent.New(cfg)
	if err != nil {
		return nil, exit.Usagef("%s", err)
	}
	return ag, builtins.addHandlers(ag, &cfg)
}
