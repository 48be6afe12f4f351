package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/sys/scratch"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/recovery"
)

func newBackupOpenCmd(a *app) *cobra.Command {
	var source backupSource
	var name string
	cmd := &cobra.Command{
		Use:   "open SOURCE",
		Short: "Browse a backup, read-only",
		Long: `Serve a read-only copy of a backup on this machine until you press Ctrl-C. SOURCE is a backup
file, a directory or an s3:// URL. Nothing runs or expires in the copy.

Use the dashboard, or add "--context backup" to any command that only reads. To get jobs back,
see "orrery job import". The copy is in $TMPDIR (by default, /var/tmp), which needs
space for three times the database.`,
		Example: `  orrery backup open s3://acme-backups/orrery --at 2027-01-31T09:00:00Z
  orrery --context backup job ls --queue mail`,
		Args: oneArg("a backup file, a directory or an s3:// URL"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			dir, cleanup, err := scratch.Dir()
			if err != nil {
				return err
			}
			defer cleanup()

			cfg := server.Config{
				Data:        filepath.Join(dir, "data"),
				HTTP:        "127.0.0.1:0",
				Token:       rand.Text(),
				BackupEvery: -1,
				DiskReserve: -1,
				Version:     version(),
			}
			cfg.ReadOnlyAt, err = a.unpackBackup(ctx, &source, args[0], cfg.Data)
			if err != nil {
				return err
			}

			return a.runWithLocalNode(ctx, cfg, func(ctx context.Context, s *server.Server) error {
				return a.announceBackup(ctx, name, s.URL(), cfg)
			})
		}),
	}

	source.addFlags(cmd)
	cmd.Flags().StringVar(&name, "name", "backup", "`name` of the temporary context")
	return cmd
}

// unpackBackup turns a backup into a data directory, and returns the backup's time.
func (a *app) unpackBackup(ctx context.Context, source *backupSource, location, dataDir string) (time.Time, error) {
	path, cleanup, err := source.fetch(ctx, a, location)
	if err != nil {
		return time.Time{}, err
	}
	defer cleanup()

	info, err := recovery.Unpack(ctx, path, dataDir)
	if diverged := info.CheckNotDiverged(); diverged != nil {
		a.out.StderrPrintf("warning: %s\n", diverged)
	}
	return info.CreatedAt.Time(), err
}

// announceBackup prints how to reach an open backup, and keeps a saved context for it until ctx is done.
func (a *app) announceBackup(ctx context.Context, name, url string, cfg server.Config) error {
	err := a.updateContexts(func(saved *savedContexts) error {
		if _, taken := saved.Contexts[name]; taken {
			return exit.Failuref("choose another name with --name, or delete the context with `orrery context rm "+name+"`",
				"context %q already exists", name)
		}
		if saved.Contexts == nil {
			saved.Contexts = map[string]savedContext{}
		}
		saved.Contexts[name] = savedContext{Addrs: []string{url}, Token: cfg.Token, Backup: true}
		return nil
	})
	if err != nil {
		return err
	}

	backupTime := cfg.ReadOnlyAt.Format(time.RFC3339)
	result := map[string]string{"time": backupTime, "url": url, "token": cfg.Token, "context": name}
	err = a.out.PrintResult(result, `The backup from %s is open, read-only.

Dashboard  %s
Token      %s
CLI        orrery --context %s job ls
Close      Ctrl-C
`, backupTime, url, cfg.Token, name)
	if err == nil {
		<-ctx.Done()
	}

	removeErr := a.updateContexts(func(saved *savedContexts) error {
		if saved.Contexts[name].Token == cfg.Token {
			saved.remove(name)
		}
		return nil
	})
	return errors.Join(err, removeErr)
}
