package cli

import (
	"os"
	"path/filepath"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// checkFileDir returns an error if the --file directory contains files that would let a client
// impersonate or take over the agent.
func (b *builtinHandlerFlags) checkFileDir(cfg *agent.Config) error {
	if b.fileIncludesAgent {
		return nil
	}

	type flagValue struct{ flag, path string }
	protected := []flagValue{
		{"--key-file", cfg.KeyFile},
		{"--token-file", cfg.TokenFile},
		{"--outbox", cfg.Outbox},
		{"--push-key-file", b.pushConfig.KeyFile},
		{"--push-header-file", b.pushConfig.HeaderFile},
	}
	if !b.fileConfig.ReadOnly {
		protected = append(protected,
			flagValue{"--ca-file", cfg.CAFile},
			flagValue{"--update-key", b.selfUpdate.publicKeyFile},
			flagValue{"--config", b.agentConfigFile})
	}

	for _, file := range protected {
		if file.path != "" && dirContains(b.fileConfig.Dir, file.path) {
			return exit.Usagef("%s %s is inside the --file directory %s, so anyone who may copy files could access it",
				file.flag, file.path, b.fileConfig.Dir).
				WithHint("move it out of that directory, or pass --file-include-agent-files to accept the risk")
		}
	}
	return nil
}

// dirContains reports whether path is or leads through dir, before or after resolving symbolic links.
// The path does not have to exist.
func dirContains(dir, path string) bool {
	want, _ := os.Stat(dir)
	path, _ = filepath.Abs(path)
	for {
		if got, err := os.Stat(path); err == nil && os.SameFile(got, want) {
			return true
		}
		if resolved, err := filepath.EvalSymlinks(path); err == nil && resolved != path && dirContains(dir, resolved) {
			return true
		}

		parent := filepath.Dir(path)
		if parent == path {
			return false
		}
		path = parent
	}
}
