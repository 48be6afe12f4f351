package httpapi

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api"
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

func TestBatchFieldsMatchAPIType(t *testing.T) {
	t.Parallel()
	if got := fieldNames(reflect.TypeFor[api.BatchDefinition]()); !slices.Equal(got, batchFields) {
		t.Errorf("BatchBody has %q, the decoder reads %q", got, batchFields)
	}
}
