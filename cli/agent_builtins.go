package cli

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
	"github.com/spf13/cobra"
)

// builtinHandlerFlags says which of the handlers that come with Orrery an agent has beside echo, sleep and
// fail, and what they may do. Each is off unless its flag is there.
type builtinHandlerFlags struct {
	enableExec               bool
	execConfig               builtin.ExecConfig
	execLimits               map[string]string
	enableHTTP               bool
	httpConfig               builtin.HTTPConfig
	fileConfig               builtin.FileConfig
	enableSystemInfoHandlers bool
	serviceConfig            builtin.ServiceConfig
	workerPrograms           []string
	selfUpdate               selfUpdateConfig
}

// register declares those of `orrery agent`.
func (b *builtinHandlerFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&b.enableExec, "exec", false, "let jobs run commands on this machine")
	flags.StringSliceVar(&b.execConfig.Users, "exec-user", nil, "`users` that commands run as: the first unless a job names another; needs root")
	flags.StringSliceVar(&b.execConfig.Env, "exec-env", nil, "more `variables` of the agent that commands get, as in HTTP_PROXY,JAVA_*")
	flags.Var(flagtypes.KeyValues(&b.execLimits), "exec-limit", "what a command may use at most, as in memory=1GiB, cpus=2, processes=200, cpu_time=10m, open_files=1000 or file_size=1GiB; may be repeated")
	flags.StringVar(&b.execConfig.Cgroup, "exec-cgroup", "", "`folder` of a control group (v2) for commands (default: the agent's own when systemd delegates it)")
	flags.BoolVar(&b.enableHTTP, "http-requests", false, "let jobs make HTTP requests to public addresses")
	flags.StringSliceVar(&b.httpConfig.Allow, "http-allow", nil, "`addresses` that requests may go to although they are not public, as in 10.1.0.0/16,127.0.0.1:9000")
	flags.StringVar(&b.fileConfig.Dir, "file", "", "`folder` whose files jobs and \"orrery cp\" may read and write")
	flags.BoolVar(&b.fileConfig.ReadOnly, "file-read-only", false, "with --file, only read them")
	flags.BoolVar(&b.enableSystemInfoHandlers, "system", false, "let jobs ask what this machine is and how busy it is")
	flags.StringSliceVar(&b.serviceConfig.Units, "service", nil, "`units` of systemd that jobs may start and stop, as in nginx,app-*")
	flags.StringArrayVar(&b.workerPrograms, "worker", nil, "`program` that handles jobs by lines on its stdin and stdout; may be repeated")
	flags.StringVar(&b.selfUpdate.publicKeyFile, "update-key", "", "`file` with the public key (Ed25519, PEM) of those whose versions jobs may replace this program with")
}

// addHandlers gives an agent the handlers.
func (b *builtinHandlerFlags) addHandlers(ag *agent.Agent, cfg *agent.Config) error {
	builtin.Register(ag)
	if b.enableExec {
		limits, err := builtin.ParseLimits(b.execLimits)
		if err != nil {
			return exit.Usagef("--exec-limit: %s", strings.TrimPrefix(err.Error(), "the payload "))
		}
		b.execConfig.Limits, b.execConfig.Log = limits, cfg.Log
		builtin.RegisterExec(ag, b.execConfig)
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
	}
	if b.enableSystemInfoHandlers {
		builtin.RegisterSystem(ag)
	}
	if len(b.serviceConfig.Units) > 0 {
		if err := builtin.RegisterService(ag, b.serviceConfig); err != nil {
			return exit.Usagef("--service: %s", err)
		}
	}
	if b.selfUpdate.updaterClient != nil {
		if err := builtin.RegisterUpdate(ag, builtin.UpdateConfig{Key: b.selfUpdate.publicKey, Path: b.selfUpdate.updaterClient.ExecutablePath, Restart: b.selfUpdate.updaterClient.RequestUpdate, Allow: b.httpConfig.Allow, CheckDowngrade: rejectDowngrade}); err != nil {
			return exit.Usagef("--http-allow: %s", err)
		}
	}
	return b.addWorkers(ag, cfg)
}

// addWorkers starts the programs that handle jobs.
func (b *builtinHandlerFlags) addWorkers(ag *agent.Agent, cfg *agent.Config) error {
	for _, program := range b.workerPrograms {
		argv := strings.Fields(program)
		if path, err := filepath.Abs(program); err == nil && program != "" {
			if info, err := os.Stat(path); err == nil && !info.IsDir() {
				argv = []string{path}
			}
		}
		if len(argv) == 0 {
			return exit.Usagef("--worker: name a program")
		}
		if _, err := builtin.RegisterWorker(ag, builtin.WorkerConfig{Argv: argv, Processes: cfg.Slots, Log: cfg.Log}); err != nil {
			return exit.Failuref("docs/workers.md has a worker of 20 lines", "--worker %s: %s", program, err)
		}
	}
	return nil
}

// newBuiltinAgent makes an agent with the handlers that come with Orrery.
func (a *app) newBuiltinAgent(cfg agent.Config, builtins builtinHandlerFlags) (*agent.Agent, error) {
	cfg.Gauges = builtin.Gauges()
	if builtins.selfUpdate.updaterClient != nil {
		cfg.Hooks.Connected = func(string) { builtins.selfUpdate.updaterClient.ReportReady() }
	}
	ag, err := agent.New(cfg)
	if err != nil {
		return nil, exit.Usagef("%s", err)
	}
	return ag, builtins.addHandlers(ag, &cfg)
}
