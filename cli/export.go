package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func newExportCmd(a *app) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Write the cluster's resources as files",
		Long: `Print the cluster's resources in the format that "orrery apply" reads, or write them to a
directory. Secrets, tokens, jobs and pauses are not exported.

Exporting the whole cluster requires the admin role. If you select a namespace, only the
resources in that namespace are exported, and the viewer role is enough. The files then
omit the namespace, so select one when you apply them.`,
		Example: `  orrery export -o config/
  orrery export --namespace billing > billing.yaml`,
		Args: noArgs,
		RunE: withArgs(func(ctx context.Context, _ []string) error {
			wholeCluster := a.activeNamespace() == ""
			files, err := a.client.Resources.Export(ctx, wholeCluster)
			if e, ok := errors.AsType[*client.Error](err); ok && e.Status == http.StatusForbidden && wholeCluster {
				e.Hint = "to export only one namespace, use --namespace"
			}

			switch {
			case err != nil:
				return err
			case dir != "":
				return a.writeResourceFiles(dir, files)
			case a.out.JSONMode:
				return a.out.PrintJSON(api.ResourceExport{Files: files})
			}

			for _, f := range files {
				if _, err := fmt.Fprintf(a.out.Stdout, "---\n%s", f.Content); err != nil {
					return err
				}
			}
			return nil
		}),
	}

	cmd.Flags().StringVarP(&dir, "output", "o", "", "new or empty `directory` to write the files to (default: stdout)")
	_ = cmd.MarkFlagDirname("output")
	return cmd
}

func (a *app) writeResourceFiles(dir string, files []api.ResourceFile) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !strings.HasPrefix(e.Name(), ".") }) {
		return exit.Usagef("%s is not empty; export to a new directory", dir)
	}

	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()

	for _, f := range files {
		if err := root.MkdirAll(filepath.Dir(f.Path), 0o750); err != nil {
			return err
		}
		if err := root.WriteFile(f.Path, []byte(f.Content), 0o600); err != nil {
			return err
		}
	}

	a.out.StderrPrintf("wrote %s to %s\n", textutil.FormatCount(len(files), "file"), dir)
	return nil
}
