package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/server/workflowtest"
	"github.com/spf13/cobra"
)

// isWorkflowTest reports whether a file in a directory holds workflow tests, such as deploy.test.yaml.
func isWorkflowTest(name string) bool {
	return hasResourceExtension(name) && strings.HasSuffix(name, ".test"+filepath.Ext(name))
}

// workflowTestResult is the --json output for one test case.
type workflowTestResult struct {
	File     string   `json:"file"`
	Name     string   `json:"name"`
	OK       bool     `json:"ok"`
	Failures []string `json:"failures,omitempty"`
	// Run is the final state of the run, or nil if the run could not start.
	Run *job.Run `json:"run,omitempty"`
}

func newWorkflowTestCmd(a *app) *cobra.Command {
	var verbose bool
	cmd := &cobra.Command{
		Use:   "test FILE...",
		Short: "Test workflows locally with stubbed jobs",
		Long: `Test workflows in memory, with stubbed jobs and a simulated clock. You do not need a node.

A test file lists test cases. Each case specifies the workflow's input, the results of its
steps, and the expected outcome of the run. The file deploy.test.yaml tests deploy.yaml. If
you pass a directory, all of its *.test.yaml files are run. See
/docs/reference/workflow-syntax for the file format.`,
		Example: `  orrery workflow test deploy.test.yaml
  orrery workflow test workflows/`,
		Args:              oneOrMore("test files or directories"),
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
					return err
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
				return exit.Failuref("", "%d of %s failed", failed, textutil.FormatCount(total, "case"))
			}
			a.out.PrintfUnlessJSON("%s passed\n", textutil.FormatCount(total, "case"))
			return nil
		},
	}

	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show every case and the jobs that it started")
	return cmd
}

// findWorkflowTestFiles returns args with each directory replaced by the test files in it.
func findWorkflowTestFiles(args []string) (files []string, err error) {
	for _, path := range args {
		info, err := os.Stat(path)
		if err != nil {
			return nil, exit.Usagef("file %s does not exist or cannot be accessed", path)
		}
		if !info.IsDir() {
			files = append(files, path)
			continue
		}

		entries, err := os.ReadDir(path)
		if err != nil {
			return nil, err
		}
		entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return !isWorkflowTest(e.Name()) })
		if len(entries) == 0 {
			return nil, exit.Usagef("directory %s contains no files that end in .test.yaml", path)
		}
		for _, e := range entries {
			files = append(files, filepath.Join(path, e.Name()))
		}
	}
	return files, nil
}

func (a *app) showWorkflowTestResult(path string, result *workflowtest.Result, verbose bool) error {
	if a.out.JSONMode {
		return a.out.PrintJSONLine(workflowTestResult{
			File:     path,
			Name:     result.Name,
			OK:       len(result.Failures) == 0,
			Failures: result.Failures,
			Run:      result.Run,
		})
	}

	if len(result.Failures) > 0 {
		a.out.Printf("%s: %s: FAILED\n  %s\n", path, result.Name, strings.Join(result.Failures, "\n  "))
	} else if verbose {
		a.out.Printf("%s: %s: ok\n", path, result.Name)
	}

	if verbose && result.Run != nil {
		for _, started := range result.Started {
			a.out.Printf("  %8s  %s\n", started.At.Sub(workflowtest.StartTime), started)
		}
		a.out.Printf("  %8s  %s\n", result.Run.FinishedAt.Sub(workflowtest.StartTime), result.Run.State)
	}
	return nil
}
