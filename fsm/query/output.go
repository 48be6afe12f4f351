package query

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// StoredOutput returns the first stored batch of an attempt's output that ends after offset, or an empty batch if
// there is none. The caller must not modify its values.
func (rd *Reader) StoredOutput(ctx context.Context, id job.ID, attempt int, offset int64) (model.OutputBatch, error) {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	manifest, err := rd.live.Tables.LogHeads.Get(ctx, record.OutputKey(id))
	if err != nil {
		return model.OutputBatch{}, rd.live.HandleReadError(err)
	}
	if manifest == nil {
		return model.OutputBatch{}, nil
	}

	for _, ref := range manifest.Chunks {
		if ref.Attempt != attempt || ref.End <= offset {
			continue
		}
		chunk, err := rd.live.Tables.LogChunks.Get(ctx, ref.ID)
		if err != nil {
			return model.OutputBatch{}, rd.live.HandleReadError(err)
		}
		// The chunk may have been deleted or shortened since the manifest was read.
		if chunk != nil && chunk.Output != nil && chunk.Output.End > offset {
			return *chunk.Output, nil
		}
	}
	return model.OutputBatch{}, nil
}
