package command

import "github.com/orrery-io/orrery/api/job"

var _ = sampled(
	&ChangeTwin{
		Agents: []job.Key{"a"}, Side: job.TwinReported, Patch: job.JSON(`{"a":1}`), Replace: true,
		When: Condition{Exists: true, Rev: 1}, Seen: 2, Error: "e",
	},
	&DeleteTwin{Agent: "a"},
)
