package notify

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/orrery-io/orrery/internal/workflow"
)

func TestResponseIsParsedOnlyIfItIsMeantAsJSON(t *testing.T) {
	for _, tt := range []struct{ contentType, body, want string }{
		{"text/plain", "1.10", `"body":"1.10"`},
		{"text/plain", "null", `"body":"null"`},
		{"", "true\n", `"body":"true\n"`},
		{"text/html", `"ok"`, `"body":"\"ok\""`},
		{"text/plain", ` {"a":1}`, `"body":{"a":1}`},
		{"", "[1]", `"body":[1]`},
		{"text/plain", "[INFO] done", `"body":"[INFO] done"`},
		{"Application/JSON; charset=utf-8", "17", `"body":17`},
		{"application/vnd.api+json", `"ok"`, `"body":"ok"`},
		{"application/json", "", `"body":""`},
		{"application/json", "\ufeff17", `"body":17`},
		{"text/plain", "\ufeff[1]", `"body":[1]`},
		{"application/json", "\xff\xfe[\x001\x00]\x00", `"body":[1]`},
		{"application/json", "\xff\xfe\"\x00h\x00u\x00n\x00t\x00e\x00r\x00\"\x00", `"body_altered":"***"`},
	} {
		receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", tt.contentType)
			io.WriteString(w, tt.body)
		}))
		request := &workflow.NotifyRequest{URL: receiver.URL, SecretValues: map[string]string{"S": "hunter"}}
		output, err := roundTrip(t.Context(), receiver.Client(), request)
		receiver.Close()

		if want := `{"status":200,` + tt.want + "}"; err != nil || string(output) != want {
			t.Errorf("%q as %q: got %s, %v; want %s", tt.body, tt.contentType, output, err, want)
		}
	}
}
