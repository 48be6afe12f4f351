package cli

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newArtifactCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "artifact",
		Aliases: []string{"artifacts"},
		Short:   "Store files in the cluster",
		Long: `Store files in the cluster, so that jobs on any agent can use them. An artifact is
identified by its digest: sha256: followed by the SHA-256 hash of its content.`,
	}, newArtifactUploadCmd(a), newArtifactDownloadCmd(a), newArtifactLsCmd(a),
		&cobra.Command{
			Use:   "show DIGEST",
			Short: "Show an artifact's size and expiry time",
			Args:  oneArg("a digest"),
			RunE: runEShowByName(a, (*client.ArtifactsService).Get, func(artifact *api.Artifact, now time.Time) error {
				a.out.Printf("artifact %s\n", artifact.Digest)
				return a.out.PrintFields("name", artifact.Name,
					"size", textutil.FormatBytes(artifact.Size),
					"created", output.FormatTimestampWithAge(artifact.CreatedAt, now),
					"created by", artifact.CreatedBy,
					"expires", output.FormatTimeUntil(artifact.ExpiresAt, now)+", or later while in use")
			}),
		},
		&cobra.Command{
			Use:   "rm DIGEST...",
			Short: "Delete artifacts, even if jobs refer to them",
			Args:  oneOrMore("digests"),
			RunE:  runEForEachName(a, "artifact %s deleted\n", (*client.ArtifactsService).Delete),
		},
	)
}

func newArtifactUploadCmd(a *app) *cobra.Command {
	var name, retentionText string
	cmd := &cobra.Command{
		Use:   "upload FILE",
		Short: "Upload a file and print its digest",
		Long: `Upload a file and print its digest. If the cluster already has the content, only its
retention is renewed, and it keeps its name.`,
		Example: `  orrery artifact upload firmware.bin --retention 90d`,
		Args:    oneArg("a file name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			// Without the flag, the retention is zero, which selects the cluster's artifact_retention setting.
			retention, err := job.ParseDuration(cmp.Or(retentionText, "0s"))
			isTooShort := retentionText != "" && retention < job.Minute
			if err != nil || isTooShort {
				return exit.Usagef("--retention must be a duration of at least 1m, such as 30d, not %q", retentionText)
			}

			info, err := os.Stat(args[0])
			if err != nil {
				return err
			}
			if !info.Mode().IsRegular() {
				return exit.Usagef("cannot upload %s: not a regular file", args[0]).
					WithHint("to upload a directory, create an archive first")
			}

			file, err := os.Open(args[0])
			if err != nil {
				return err
			}
			defer file.Close()

			progress := a.out.NewTransferProgress("sent")
			artifact, err := a.client.Artifacts.Upload(ctx, file, info.Size(), client.UploadOptions{
				Name:      cmp.Or(name, filepath.Base(args[0])),
				Retention: retention.Duration(),
				Progress:  progress.Update,
			})
			progress.Clear()
			if err != nil {
				return err
			}

			if name != "" && artifact.Name != name {
				a.out.StderrPrintf("the cluster already has this content, so it keeps the name %q\n", artifact.Name)
			}
			return a.out.PrintResult(artifact, "%s\n", artifact.Digest)
		}),
	}

	cmd.Flags().StringVar(&name, "name", "", "`label` of the artifact (default: the file's name)")
	cmd.Flags().StringVar(&retentionText, "retention", "", "`duration` for which to keep the artifact (default: the artifact_retention setting)")
	return cmd
}

func newArtifactDownloadCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "download DIGEST FILE",
		Short: "Download an artifact to a file",
		Long: `Download an artifact. FILE is created, or replaced, only after the digest is verified.
If the download is interrupted, run the command again to resume from FILE.partial.`,
		Args: requireArgCount(2, 2, "a digest and a file name"),
		RunE: withArgs(func(ctx context.Context, args []string) error {
			digest, path := args[0], args[1]
			if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
				return exit.Usagef("cannot replace %s: not a regular file", path)
			}

			artifact, err := a.client.Artifacts.Get(ctx, digest)
			if err != nil {
				return err
			}

			progress := a.out.NewTransferProgress("received")
			err = a.client.Artifacts.Download(ctx, digest, path, progress.Update)
			progress.Clear()
			if err != nil {
				return err
			}
			return a.out.PrintResult(artifact, "wrote %s to %s\n", textutil.FormatBytes(artifact.Size), path)
		}),
	}
}

func newArtifactLsCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List artifacts",
		Args:  noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			return output.ListFormat[api.Artifact]{
				Header:       []string{"DIGEST", "SIZE", "EXPIRES", "NAME"},
				EmptyMessage: "no artifacts",
				RowCells: func(x api.Artifact) []any {
					return []any{x.Digest, textutil.FormatBytes(x.Size), output.FormatTimeUntil(x.ExpiresAt, time.Now()), x.Name}
				},
			}.Print(a.out, a.client.Artifacts.List(ctx, 0))
		}),
	}
}
