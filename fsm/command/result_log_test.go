package command

import "github.com/orrery-io/orrery/internal/model"

var _ = registerSamples(
	&SummarizeResults{Subject: model.ResultSubject{Queue: "q", Type: "t"}, ExpectedVersion: 1, Covered: []int64{2, 3}, Aggregate: []byte{4}},
)
