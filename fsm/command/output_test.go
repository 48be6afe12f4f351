package command

import "github.com/orrery-io/orrery/internal/model"

var _ = registerSamples(
	&AppendOutput{Job: 1, Fence: 2, Batches: []model.OutputBatch{{Offset: 3, End: 5, Values: []byte{1, 0, '7'}}}, Stop: true},
)
