package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/cluster/backup/archive"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
	"github.com/orrery-io/orrery/internal/sys/scratch"
)

const backupSourceHelp = `SOURCE is a backup file, or the directory or s3:// URL of a continuous backup. A continuous
backup is replayed on this machine, which needs space for two copies of the database in
$TMPDIR (by default, /var/tmp). To choose one of several timelines, use SOURCE/TIMELINE.`

// backupSource holds the flags that select and decrypt a backup.
type backupSource struct {
	at      time.Time
	keyFile string
}

func (s *backupSource) addFlags(cmd *cobra.Command) {
	cmd.Flags().Var(flagtypes.PastTime(&s.at), "at",
		"use a continuous backup's state at this time, such as 2027-01-31T08:00:00Z, or 10m for ten minutes ago (default: the latest state)")
	cmd.Flags().StringVar(&s.keyFile, "decrypt-with", "", "decrypt the backup with the private key in this `file`")
}

// fetch returns an unencrypted backup file for a SOURCE argument. The file may be the source itself,
// so do not modify it. Unless fetch fails, call cleanup to remove the temporary files.
func (s *backupSource) fetch(ctx context.Context, a *app, source string) (path string, cleanup func(), err error) {
	keys, err := backupfile.ReadIdentities(s.keyFile)
	if err != nil {
		return "", nil, err
	}

	continuous := isContinuousBackup(source)
	switch {
	case !continuous && !s.at.IsZero():
		return "", nil, exit.Usagef("--at requires a continuous backup, but %s is not a directory or an s3:// URL", source)
	case !continuous && !backupfile.IsEncrypted(source):
		return source, func() {}, nil // the file needs neither a replay nor decryption
	}

	dir, cleanup, err := scratch.Dir()
	if err != nil {
		return "", nil, err
	}

	path = filepath.Join(dir, "backup.db")
	if continuous {
		err = a.replayBackup(ctx, source, path, archive.Config{Keys: keys, At: job.TimeOf(s.at)})
	} else {
		err = decryptFile(ctx, source, path, keys)
	}
	if err != nil {
		cleanup()
		return "", nil, cmp.Or(context.Cause(ctx), a.explainSourceError(source, err))
	}
	return path, cleanup, nil
}

// isLatest reports whether fetch returns the latest state of a continuous backup.
func (s *backupSource) isLatest(source string) bool {
	return isContinuousBackup(source) && s.at.IsZero()
}

func isContinuousBackup(source string) bool {
	if strings.Contains(source, "://") {
		return true
	}
	info, err := os.Stat(source)
	return err == nil && info.IsDir()
}

// timelineChoices describes each timeline, and repeats the command line with that timeline as the source.
func (a *app) timelineChoices(source string, timelines []*archive.Timeline) string {
	var b strings.Builder
	for _, timeline := range timelines {
		period := "nothing to restore"
		// Ignore the error, which the restore reports if the user chooses this timeline.
		if ranges, _ := timeline.Ranges(); len(ranges) > 0 {
			period = fmt.Sprintf("%s to %s", ranges[0].From, ranges[len(ranges)-1].To)
		}
		fmt.Fprintf(&b, "\n\n  %s: %s; %s\n    orrery", timeline.Name, period, describeOrigin(timeline.Head.Origin))

		timelineSource := strings.TrimSuffix(source, "/") + "/" + timeline.Name
		for _, arg := range replaceSource(a.args, source, timelineSource) {
			b.WriteString(" " + quoteForShell(arg))
		}
	}
	return b.String()
}

// replaceSource returns a copy of the command line args in which replacement takes the place of source.
// It searches from the end, because a directory may have the same name as a command, such as "backup".
func replaceSource(args []string, source, replacement string) []string {
	args = slices.Clone(args)
	for i, arg := range slices.Backward(args) {
		if arg == source || arg == "--from-backup="+source {
			args[i] = strings.TrimSuffix(arg, source) + replacement
			return args
		}
	}
	return append(args, "--from-backup", replacement) // the source came from the environment
}

func describeOrigin(origin archive.Origin) string {
	text := "original cluster"
	switch {
	case origin.StartedAt == 0:
		return "unknown origin"
	case origin.BranchIndex != 0:
		text = fmt.Sprintf("rebuilt from %s at index %d", origin.Parent, origin.BranchIndex)
	case origin.Parent != "":
		text = "rebuilt from " + origin.Parent
	}

	if origin.NeverResumed {
		return text + ", never resumed"
	}
	if origin.Parent != "" {
		return text + ", resumed"
	}
	return text
}

func (a *app) explainSourceError(source string, err error) error {
	hint := "nothing was changed"
	if e, ok := errors.AsType[*archive.AmbiguousError](err); ok {
		hint += "; add a timeline to the location (a drill is usually never resumed):" + a.timelineChoices(source, e.Timelines)
	}
	if e, ok := errors.AsType[*archive.IncompleteError](err); ok {
		hint += "; a versioned bucket may have an intact version of the object; if you cannot fix the problem, pass --at " +
			e.LastUsable.String() + " to leave out all later changes"
	}
	return exit.Failuref(hint, "%s: %s", source, err)
}

func decryptFile(ctx context.Context, srcPath, dstPath string, keys backupfile.Identities) error {
	src, err := os.Open(srcPath)
	if err != nil {
		return err
	}
	defer src.Close()

	plain, err := backupfile.Decrypt(ctxutil.NewReader(ctx, src), keys)
	if err != nil {
		return err
	}

	dst, err := os.OpenFile(dstPath, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, plain)
	return errors.Join(err, dst.Close())
}

func (a *app) replayBackup(ctx context.Context, source, path string, cfg archive.Config) (err error) {
	cfg.Store, err = a.openBackupStore(source)
	if err != nil {
		return err
	}

	cfg.Progress = a.stepProgress()
	cfg.Warn = func(err error) { a.out.StderrPrintf("warning: %s\n", err) }

	info, err := archive.Restore(ctx, path, cfg)
	if err == nil {
		a.out.StderrPrintf("replayed the backup of cluster %s to %s (log index %d)\n",
			info.ClusterID, info.CreatedAt, info.AppliedIndex)
	}
	return err
}

// openBackupStore opens a continuous backup. It reports retries at most every ten seconds.
func (a *app) openBackupStore(location string) (objectstore.Store, error) {
	var mu sync.Mutex
	var printedAt time.Time
	return objectstore.OpenForRestore(location, func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(printedAt) > 10*time.Second {
			a.out.StderrPrintf("retrying: %s\n", err)
			printedAt = time.Now()
		}
	})
}

// stepProgress returns a function that prints a line for each new step, and every five seconds
// during a step. Whole lines also suit the log of an unattended restore.
func (a *app) stepProgress() func(step string, done, total int64) {
	var current string
	var printedAt time.Time
	return func(step string, done, total int64) {
		switch {
		case step != current:
			a.out.StderrPrintf("%s\n", step)
		case total > 0 && time.Since(printedAt) > 5*time.Second:
			a.out.StderrPrintf("%s: %d%%\n", step, 100*done/total)
		default:
			return
		}
		current = step
		printedAt = time.Now()
	}
}

func newBackupListCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "ls SOURCE",
		Short: "List the times that a continuous backup can restore",
		Long: `List the periods that the continuous backup in a directory or at an s3:// URL can restore.
Pass any time in a period to --at. A restore or a long outage starts a new period.
Each cluster, including a rebuilt one, has its own timeline, at SOURCE/TIMELINE.

The command needs no cluster and no key. It fails if any timeline's latest state needs a
missing or truncated object. To check the objects' content too, use
"orrery cluster recover --dry-run --from-backup".`,
		Example: `  orrery backup ls s3://backups/orrery`,
		Args:    oneArg("a directory or an s3:// URL"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			return a.listBackupRanges(ctx, args[0])
		}),
	}
}

func (a *app) listBackupRanges(ctx context.Context, source string) error {
	if !isContinuousBackup(source) {
		return exit.Usagef("%s is not a directory or an s3:// URL; specify the location that the nodes have in --backup-to", source)
	}

	store, err := a.openBackupStore(source)
	if err != nil {
		return err
	}
	// Ranges can return periods together with an error. In that case, print the periods and then fail.
	ranges, err := archive.Ranges(ctx, store, func(err error) { a.out.StderrPrintf("warning: %s\n", err) })
	if len(ranges) == 0 {
		return err
	}

	if a.out.JSONMode {
		return errors.Join(output.PrintJSONLines(a.out, ranges), err)
	}
	table := a.out.NewTable("FROM", "TO", "TIMELINE", "ORIGIN")
	for _, r := range ranges {
		table.AddRow(r.From.String(), r.To.String(), r.Timeline, describeOrigin(r.Origin))
	}
	return errors.Join(table.Flush(), err)
}
