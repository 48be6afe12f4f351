package jobapi

import (
	"testing"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

func TestPatchRejectsEmptyPayloadBytes(t *testing.T) {
	for value, wantErrors := range map[string]int{`""`: 1, `"!"`: 1, `1`: 1, `"YQ=="`: 0} {
		var d rest.Decoder
		DecodeJobPatch(&d, rest.FieldPath{}, []byte(`{"payload_bytes":`+value+`}`))
		if len(d.FieldErrors) != wantErrors {
			t.Errorf("%s: got the errors %v, want %d", value, d.FieldErrors, wantErrors)
		}
	}
}
