package cli

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/orrery-io/orrery/internal/telemetry/buildinfo"
	"github.com/spf13/cobra"
)

// releaseVersion is set at build time with:
//
//	-ldflags "-X github.com/orrery-io/orrery/cli.releaseVersion=$(git describe --tags)"
var releaseVersion string

// version returns releaseVersion if it is set, and otherwise the module's version.
func version() string { return cmp.Or(releaseVersion, buildinfo.Version()) }

// vcsRevision returns the commit that the program was built from, or "" if the commit is unknown.
// It also reports whether the working tree had uncommitted changes at build time.
func vcsRevision() (rev string, modified bool) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "", false
	}

	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			rev = s.Value
		case "vcs.modified":
			modified = s.Value == "true"
		}
	}
	return rev, modified
}

func versionLine() string {
	return fmt.Sprintf("orrery %s, %s, %s/%s\n", version(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// registerVersionFlag adds --version to root.
//
// Cobra's built-in version flag returns before PersistentPreRunE, so it would ignore invalid global
// flags, such as an unknown --context.
func registerVersionFlag(a *app, root *cobra.Command) {
	show := root.Flags().Bool("version", false, "print the version and exit")
	defaultRun := root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if !*show {
			return defaultRun(cmd, args)
		}
		a.out.Printf("%s", versionLine())
		return nil
	}
}

func newVersionCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  noArgs,
		RunE: func(*cobra.Command, []string) error {
			rev, modified := vcsRevision()
			info := struct {
				Version  string `json:"version"`
				Revision string `json:"revision,omitempty"`
				Modified bool   `json:"modified,omitempty"`
				Go       string `json:"go"`
				Platform string `json:"platform"`
			}{
				Version:  version(),
				Revision: rev,
				Modified: modified,
				Go:       runtime.Version(),
				Platform: runtime.GOOS + "/" + runtime.GOARCH,
			}
			return a.out.PrintResult(info, "%s", versionLine())
		},
	}
}
