package command

import "github.com/orrery-io/orrery/api/job"

var _ = registerSamples(
	&SetLimit{
		Limit: job.Limit{Namespace: "n", Key: "k", Description: "d", Concurrency: 1, Rate: &job.RateLimit{N: 2, Per: 3, Burst: 4}, Weight: 5, Paused: &job.Pause{At: 1, By: "b", Reason: "r", Until: 2}, Rev: 6, UpdatedAt: 7, UpdatedBy: "by"},
		Rev:   8,
	},
	&DeleteLimit{Key: "k", Rev: 1},
	&ForgetRates{Before: 1},
	&ForgetSticky{Before: 1},
	&PauseLimit{Key: "k", Paused: true, Reason: "r", Until: 1, Rev: 2},
)
