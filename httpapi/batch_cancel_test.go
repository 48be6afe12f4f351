package httpapi

import (
	"context"
	"errors"
	"testing"
)

func TestBatchAdmissionStopsWhenTheClientDisconnects(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	// The API has no admitter, so admitting a job would panic.
	if _, err := (&batchHandler{submissions: new(submitHandler)}).decodeBatch(ctx, &response{}, []byte(`{"jobs":[{"type":"x"}]}`), 0); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
