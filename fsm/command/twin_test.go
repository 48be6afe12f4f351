package command

import "github.com/orrery-io/orrery/api/job"

var _ = registerSamples(
	&ChangeTwin{
		Agents: []job.Key{"a"}, Side: job.TwinReported, Patch: job.JSON(`{"a":1}`), Replace: true,
		Precondition: Condition{Exists: true, Rev: 1}, SeenVersion: 2, Error: "e",
	},
	&DeleteTwin{Agent: "a"},
)
