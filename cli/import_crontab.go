package cli

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/crontab"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/spf13/cobra"
)

const maxCrontabBytes = 256 << 10

func newImportCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{Use: "import", Short: "Convert another scheduler's configuration to resource files"},
		newImportCrontabCmd(a))
}

type importCrontabFlags struct {
	config crontab.Config
	user   string
	system bool
}

func newImportCrontabCmd(a *app) *cobra.Command {
	var f importCrontabFlags
	cmd := &cobra.Command{
		Use:   "crontab PATH...",
		Short: "Convert crontabs to schedules",
		Long: `Convert crontabs to schedules, and print them as YAML for "orrery apply". The command does
not need a running node and does not change the crontabs.

PATH is a file, a directory, or - for stdin. /etc/crontab and the files in a cron.d directory
have a user column. A file in /var/spool/cron belongs to the user that it is named after.
Any other file is treated as your own crontab, unless you pass --user or --system.

A variable that holds a credential, such as PGPASSWORD, becomes a reference to a secret. The
commands that set those secrets are printed on stderr.

Warnings on stderr describe behavior that cannot be preserved. If any line is invalid, the
command fails and prints no schedules.`,
		Example: `  crontab -l | orrery import crontab - > cron.yaml
  orrery import crontab /etc/crontab /etc/cron.d --mailto root=ops > cron.yaml
  orrery import crontab db1.cron --host db1 --user postgres --timezone UTC --dialect cronie`,
		Args:              oneOrMore("files or directories, or - for stdin"),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
		RunE: func(_ *cobra.Command, paths []string) error {
			f.config.Namespace = a.namespaceFlag
			importer, err := f.newImporter()
			if err != nil {
				return err
			}
			if err := a.readCrontabs(importer, &f, paths); err != nil {
				return err
			}
			return a.printImportedCrontabs(importer, &f.config)
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&f.config.Host, "host", "", "run the jobs on an agent with the label host=`name` (default: this machine's hostname)")
	flags.StringVar(&f.config.Timezone, "timezone", "", "time `zone` of the cron daemon (default: this machine's time zone)")
	flags.StringVar((*string)(&f.config.Dialect), "dialect", "",
		"cron `implementation`: debian or cronie (default: this machine's)")
	flags.StringVar(&f.user, "user", "", "treat every file as the crontab of this `user`")
	flags.BoolVar(&f.system, "system", false, "treat every file as a system crontab, which has a user column")
	flags.Var(flagtypes.KeyValues(&f.config.Env), "env", "default environment variable, such as LANG=C.UTF-8; may be repeated")
	flags.Var(flagtypes.KeyValues(&f.config.Channels), "mailto",
		"replace a recipient's mail with failure alerts to a channel, such as root=ops; may be repeated")
	return cmd
}

// newImporter validates the flags and takes their defaults from this machine.
func (f *importCrontabFlags) newImporter() (*crontab.Importer, error) {
	if f.system && f.user != "" {
		return nil, exit.Usagef("--system and --user cannot be combined, because a system crontab specifies a user on each line")
	}

	cfg := &f.config
	for _, channel := range slices.Sorted(maps.Values(cfg.Channels)) {
		if problem := job.ValidateChannelName(channel); problem != "" {
			return nil, exit.Usagef("--mailto: channel name %q %s", channel, problem)
		}
	}

	hostname, _ := os.Hostname()
	cfg.Host = cmp.Or(cfg.Host, hostname)
	if cfg.Host == "" {
		return nil, exit.Usagef("cannot determine this machine's hostname; pass --host")
	}
	root := os.DirFS("/")
	cfg.Timezone = cmp.Or(cfg.Timezone, crontab.DetectTimezone(root))
	if cfg.Timezone == "" {
		return nil, exit.Usagef("cannot determine this machine's time zone; pass --timezone")
	}
	cfg.Dialect = cmp.Or(cfg.Dialect, crontab.DetectDialect(root))
	if cfg.Dialect == "" {
		return nil, exit.Usagef("this machine's cron is neither Debian's nor cronie, and may read a crontab differently").
			WithHint(`pass --dialect debian or --dialect cronie; for BusyBox, first write each % as \%`)
	}
	cfg.Now = time.Now()

	importer, err := crontab.NewImporter(*cfg)
	if err != nil {
		return nil, exit.Usagef("%s", err)
	}
	// This machine's PAM configuration is relevant only if the jobs will run here.
	if cfg.Host == hostname {
		importer.CheckPAMEnvironment(root)
	}
	return importer, nil
}

// readCrontabs adds the crontabs at paths to the importer. It reads each file only once.
//
// A crontab's owner is normally inferred from its path, and defaults to the current user. --user overrides
// the owner of every file. --system overrides it with "", which marks a crontab that has a user column.
func (a *app) readCrontabs(importer *crontab.Importer, f *importCrontabFlags, paths []string) error {
	owner := f.user
	isOwnerExplicit := f.system || f.user != ""
	if !isOwnerExplicit {
		current, err := user.Current()
		if err != nil {
			return exit.Failuref("pass --user or --system", "look up the current user: %s", err)
		}
		owner = current.Username
	}

	seen := map[string]bool{}
	add := func(file crontab.File, path string) error {
		absolute, err := filepath.Abs(file.Path)
		if err != nil || seen[absolute] {
			return err
		}
		seen[absolute] = true

		content, err := a.readText(path, maxCrontabBytes)
		if err != nil {
			return err
		}
		if isOwnerExplicit {
			file.User = owner
		}
		importer.Add(file, string(content))
		return nil
	}

	for _, path := range paths {
		if path == "-" {
			if err := add(crontab.File{Path: "<stdin>", User: owner}, "-"); err != nil {
				return err
			}
			continue
		}

		files, ignored, err := crontab.Find(path, f.config.Dialect, owner)
		if err != nil {
			return err
		}
		for _, path := range ignored {
			a.out.StderrPrintf("warning: %s: skipped: cron ignores files with this name or type\n", path)
		}
		for _, file := range files {
			if err := add(file, file.Path); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *app) printImportedCrontabs(importer *crontab.Importer, cfg *crontab.Config) error {
	for _, warning := range slices.Concat(importer.LostMail, importer.Warnings) {
		a.out.StderrPrintf("warning: %s\n", warning)
	}
	for _, problem := range importer.Errors {
		a.out.StderrPrintf("error: %s\n", problem)
	}

	switch {
	case len(importer.Errors) > 0:
		return exit.Failuref("correct or comment out those lines, or check --dialect",
			"nothing was converted, because some lines are invalid in the %s dialect", cfg.Dialect)
	case len(importer.Schedules) == 0:
		return exit.Failuref("", "found no crontab entries that can be converted")
	}

	if importer.Redirected > 0 {
		a.out.StderrPrintf("warning: the output of %s is redirected, so logs and alerts cannot show it; to see it there, remove redirections such as `>>FILE 2>&1`\n",
			textutil.FormatCount(importer.Redirected, "schedule"))
	}
	a.out.StderrPrintf("schedules: %d, alerts: %d, dialect: %s, default time zone: %s\n",
		len(importer.Schedules), len(importer.Alerts), cfg.Dialect, cfg.Timezone)
	a.out.StderrPrintf("the machine needs an agent with `--exec --slots 64` that runs as root or as the crontab's user\n")
	a.out.StderrPrintf("for the agent service, set `exec: true` and `slots: 64` in /etc/orrery/agent.yaml, change its user and restart it; see /docs/getting-started/from-cron\n")
	a.out.StderrPrintf("give that agent a fixed --id, and label it with %s\n", a.command("agent label AGENT_ID host=%s", cfg.Host))
	for _, secret := range importer.Secrets {
		source := "--env"
		if secret.Line > 0 {
			source = fmt.Sprintf("%s:%d", secret.Path, secret.Line)
		}
		a.out.StderrPrintf("pass %s (%s) on standard input to %s\n", secret.Content(), source, a.command("secret set %s", secret.Name))
	}
	a.out.StderrPrintf("apply the output with %s\n", a.command("apply -f FILE"))
	a.out.StderrPrintf("remove the entries from cron when you apply the schedules, or the commands will run twice\n")

	if a.out.JSONMode {
		return output.PrintJSONLines(a.out, importer.Resources())
	}
	return importer.WriteYAML(a.out)
}
