package batchapi

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/resttest"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
)

func TestBatchAdmissionStopsWhenTheClientDisconnects(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	// decodeBatch must notice the cancelled context before it tries to admit a job. The handler has
	// no admitter, so an attempt to admit one would panic.
	if _, err := (&Handler{SubmitHandler: new(submitapi.Handler)}).decodeBatch(ctx, &rest.Response{}, []byte(`{"jobs":[{"type":"x"}]}`), 0); !errors.Is(err, context.Canceled) {
		t.Errorf("got error %v, want context.Canceled", err)
	}
}

func TestBatchFieldsMatchAPIType(t *testing.T) {
	t.Parallel()
	if got := resttest.JSONFieldNames(reflect.TypeFor[api.BatchDefinition]()); !slices.Equal(got, batchRequestFieldNames) {
		t.Errorf("api.BatchDefinition has fields %q, but the decoder accepts %q", got, batchRequestFieldNames)
	}
}
