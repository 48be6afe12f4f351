package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// releaseVersion is the version that a build was given, with
// -ldflags "-X github.com/orrery-io/orrery/cli.releaseVersion=$(git describe --tags)".
var releaseVersion string

// version is the one that the build was given, else that of the module, as the go
// command recorded it; "devel" when it knows none.
func version() string {
	if releaseVersion != "" {
		return releaseVersion
	}
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return "devel"
	}
	return info.Main.Version
}

// vcsRevision is the commit that the program was built from, "" when unknown.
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

// versionLine is what the program says of itself.
func versionLine() string {
	return fmt.Sprintf("orrery %s, %s, %s/%s\n", version(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// registerVersionFlag adds --version to the root. Cobra's own one with words of ours is a text
// template, and a program that can execute one keeps every exported method of every
// type that it has: 4 MB of them.
func registerVersionFlag(a *app, root *cobra.Command) {
	show := root.Flags().Bool("version", false, "show the version of this program")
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
		Short: "Show the version of this program",
		Args:  noArgs(),
		RunE: func(*cobra.Command, []string) error {
			rev, modified := vcsRevision()
			v := struct {
				Version  string `json:"version"`
				Revision string `json:"revision,omitempty"`
				Modified bool   `json:"modified,omitempty"`
				Go       string `json:"go"`
				Platform string `json:"platform"`
			}{version(), rev, modified, runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
			return a.out.PrintResult(v, "%s", versionLine())
		},
	}
}
