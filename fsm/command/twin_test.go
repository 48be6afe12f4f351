package command

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

var _ = registerSamples(
	&ChangeTwin{
		Agents: []model.Key{"a"}, Side: model.TwinReported, Patch: job.JSON(`{"a":1}`), Replace: true,
		Precondition: Precondition{MustExist: true, ExpectedRev: 1}, SeenDesiredVersion: 2, Error: "e", Session: "s",
	},
	&DeleteTwin{Agent: "a"},
)
