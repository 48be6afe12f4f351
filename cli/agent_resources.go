package cli

import (
	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// registerAgentResourceFlag adds the flag with which an agent declares its resources.
func registerAgentResourceFlag(cmd *cobra.Command, resources *[]agent.Resource) {
	cmd.Flags().Var(flagtypes.Pairs(resources, agent.ParseResource), "resource",
		"units that jobs can ask for, as `name=N`; add ,env=VARIABLE to list a job's units in a variable, "+
			"and ,device=TEMPLATE to pass them to containers; may be repeated")
}
