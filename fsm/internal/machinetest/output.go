package machinetest

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// OutputBatches returns n JSON values from the given offset on. Each takes size bytes of output, which must be at least 2.
func OutputBatches(offset int64, n, size int) []model.OutputBatch {
	var batch model.OutputBatch
	for i := range n {
		batch.Append(model.OutputValue{Offset: offset + int64(i*size), Data: job.JSON(strings.Repeat("7", size-1))})
	}
	return []model.OutputBatch{batch}
}
