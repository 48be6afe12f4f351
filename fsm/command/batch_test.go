package command

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func sampleCallback() *model.Template {
	return &model.Template{Spec: model.Spec{Type: "t", Queue: "q", Metadata: job.Labels{{Key: "k", Value: "v"}}}, Delay: 1, ExpiresIn: 2}
}

var _ = registerSamples(
	&CreateBatch{
		Spec: model.BatchSpec{
			Description: "d", Tags: []string{"t"}, Metadata: job.Labels{{Key: "k", Value: "v"}}, Parent: 7,
			OnSuccess: sampleCallback(), OnFailure: sampleCallback(), OnComplete: sampleCallback(),
		},
		KeepOpen: true, Jobs: []Submit{{Spec: model.Spec{Type: "x", Queue: "q", Metadata: job.Labels{{Key: "k", Value: "v"}}}, Assign: &Assignment{Agent: "a"}}},
		CallerAttempt: &AttemptRef{Job: 3, Fence: 4},
	},
	&CloseBatch{Batch: 7},
	&CancelBatch{Batch: 7, Reason: "r"},
	&DeleteBatches{Batches: []job.ID{7}, AllNamespaces: true},
)
