package command

import "github.com/orrery-io/orrery/api/job"

var _ = registerSamples(
	&ChangeTwin{
		Agents: []job.Key{"a"}, Side: job.TwinReported, Patch: job.JSON(`{"a":1}`), Replace: true,
		Precondition: Condition{MustExist: true, ExpectedRev: 1}, SeenDesiredVersion: 2, Error: "e",
	},
	&DeleteTwin{Agent: "a"},
)
