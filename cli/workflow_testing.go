package cli

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/workflowtest"
	"github.com/spf13/cobra"
)

// workflowTestSuffix is that of files with cases; they are no definitions.
const workflowTestSuffix = ".test.yaml"

// workflowTestResult is what became of a case, for programs.
type workflowTestResult struct {
	File     string   `json:"file"`
	Name     string   `json:"name"`
	OK       bool     `json:"ok"`
	Failures []string `json:"wrong,omitempty"`
	// Run is the run at its end, nil when it could not begin.
	Run *job.Run `json:"run,omitempty"`
}

func newWorkflowTestCmd(a *app) *cobra.Command {
	var verbose bool
	cmd := &cobra.Command{
		Use:   "test FILE...",
		Short: "Run workflows in memory, with jobs that are played",
		Long: `Run workflows in memory: no node is asked, jobs are played by stubs, and no time passes.
A file with cases says what a workflow is given, what its steps come to, and what has to become of the
run: deploy.test.yaml tests deploy.yaml. In a folder all such files are run. docs/workflows.md says
what can stand in them.`,
		Example: `  orrery workflow test deploy.test.yaml
  orrery workflow test workflows/`,
		Args:              requireArgCount(1, -1, "files with cases, or folders"),
		ValidArgsFunction: cobra.FixedCompletions([]cobra.Completion{"yaml"}, cobra.ShellCompDirectiveFilterFileExt),
		RunE: func(_ *cobra.Command, args []string) error {
			files, err := findWorkflowTestFiles(args)
			if err != nil {
				return err
			}
			total, failed := 0, 0
			for _, path := range files {
				results, err := workflowtest.RunFile(path, workflowtest.Options{Submission: httpapi.DecodeStepTemplate})
				if err != nil {
					return exit.Failuref("", "%s", err)
				}
				for i := range results {
					total++
					if len(results[i].Failures) > 0 {
						failed++
					}
					if err := a.showWorkflowTestResult(path, &results[i], verbose); err != nil {
						return err
					}
				}
			}
			if failed > 0 {
				return exit.Failuref("", "%d of %s failed", failed, textutil.Plural(total, "case"))
			}
			a.out.PrintfUnlessJSON("%s passed\n", textutil.Plural(total, "case"))
			return nil
		},
	}
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show what each case did")
	return cmd
}

// findWorkflowTestFiles finds the files with cases in folders.
func findWorkflowTestFiles(args []string) (files []string, err error) {
	for _, path := range args {
		info, err := os.Stat(path)
		switch {
		case err != nil:
			return nil, exit.Usagef("there is no file %s", path)
		case !info.IsDir():
			files = append(files, path)
		default:
			matches, err := filepath.Glob(filepath.Join(path, "*"+workflowTestSuffix))
			if err != nil || len(matches) == 0 {
				return nil, exit.Usagef("the folder %s has no files that end in %s", path, workflowTestSuffix)
			}
			files = append(files, matches...)
		}
	}
	return files, nil
}

func (a *app) showWorkflowTestResult(path string, r *workflowtest.Result, verbose bool) error {
	if a.out.JSONMode {
		return a.out.PrintJSONLine(workflowTestResult{File: path, Name: r.Name, OK: len(r.Failures) == 0, Failures: r.Failures, Run: r.Run})
	}
	if len(r.Failures) > 0 {
		a.out.Printf("%s: %s: FAILED\n  %s\n", path, r.Name, strings.Join(r.Failures, "\n  "))
	} else if verbose {
		a.out.Printf("%s: %s: ok\n", path, r.Name)
	}
	if verbose && r.Run != nil {
		for _, s := range r.Started {
			a.out.Printf("  %8s  %s\n", s.At.Sub(workflowtest.StartTime), s)
		}
		a.out.Printf("  %8s  %s\n", r.Run.EndedAt.Sub(workflowtest.StartTime), r.Run.State)
	}
	return nil
}
