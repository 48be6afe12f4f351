package builtin

import (
	"net/http"
	"testing"
)

func TestJSONResponseMayStartWithByteOrderMark(t *testing.T) {
	resp := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}}
	for _, body := range []string{"[1]", "\ufeff[1]", "\xff\xfe[\x001\x00]\x00"} {
		result, err := newHTTPResult(resp, []byte(body))
		if err != nil || string(result.JSON) != "[1]" {
			t.Errorf("%q: got %+v, %v", body, result, err)
		}
	}
}
