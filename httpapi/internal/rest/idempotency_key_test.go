package rest

import (
	"net/http"
	"testing"
)

func TestCheckIdempotencyKey(t *testing.T) {
	for name, tt := range map[string]struct {
		method, key string
		params      []Param
		rejected    bool
	}{
		"supported":        {http.MethodPost, "k", []Param{{Name: "Idempotency-Key", In: "header"}}, false},
		"only request IDs": {http.MethodPost, "k", []Param{RequestIDParam()}, true},
		"neither header":   {http.MethodDelete, "k", nil, true},
		"empty":            {http.MethodPost, "", nil, false},
		"read":             {http.MethodGet, "k", nil, false},
	} {
		route := &Route{Method: tt.method, Path: "/v1/x", Params: tt.params}
		err := route.CheckIdempotencyKey(&http.Request{Header: http.Header{"Idempotency-Key": {tt.key}}})
		if (err != nil) != tt.rejected {
			t.Errorf("%s: got the error %v, want rejected = %t", name, err, tt.rejected)
		}
	}
}
