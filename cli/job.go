package cli

import (
	"github.com/spf13/cobra"
)

func newJobCmd(a *app) *cobra.Command {
	return asCommandGroup(&cobra.Command{
		Use:     "job",
		Aliases: []string{"jobs"},
		Short:   "Submit, inspect and manage jobs",
	},
		newJobSubmitCmd(a), newJobLsCmd(a), newJobShowCmd(a), newJobExplainCmd(a),
		newJobLogsCmd(a), newJobWatchCmd(a), newJobResultCmd(a), newJobWaitCmd(a),
		newJobCancelCmd(a), newJobRetryCmd(a), newJobPromoteCmd(a), newJobReleaseCmd(a), newJobRollbackCmd(a),
		newJobPauseCmd(a), newJobResumeCmd(a), newJobSignalCmd(a), newJobSetCmd(a),
		newJobDeleteCmd(a), newJobImportCmd(a), newJobSearchCmd(a),
	)
}
