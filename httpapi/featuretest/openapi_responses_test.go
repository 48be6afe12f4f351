package featuretest

import (
	"bytes"
	"fmt"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// ServeHTTP serves a request and fails the test if the response does not match the OpenAPI document.
func (p *testAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, benchmark := p.t.(*testing.B); benchmark {
		p.API.ServeHTTP(w, r)
		return
	}
	rec := &recordingWriter{ResponseWriter: w}
	p.API.ServeHTTP(rec, r)
	if rec.status == 0 || rec.writeFailed || r.Method == http.MethodHead {
		return
	}
	if err := sharedResponseValidator.validateResponse(r.Pattern, rec.status, rec.mediaType, rec.body.Bytes()); err != nil {
		p.t.Errorf("%s %.100s: the response violates the OpenAPI document: %v\n%.500s", r.Method, r.URL, err, rec.body.Bytes())
	}
}

// recordingWriter records the status and media type of a response. If the body is JSON, it records
// the body too.
type recordingWriter struct {
	http.ResponseWriter
	status      int
	mediaType   string
	body        bytes.Buffer
	writeFailed bool // a write failed, so the body is incomplete
}

func (w *recordingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *recordingWriter) recordStatusAndMediaType(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
		w.mediaType, _, _ = mime.ParseMediaType(w.Header().Get("Content-Type"))
	}
}

func (w *recordingWriter) WriteHeader(status int) {
	w.recordStatusAndMediaType(status)
	w.ResponseWriter.WriteHeader(status)
}

func (w *recordingWriter) Write(p []byte) (int, error) {
	if w.recordStatusAndMediaType(http.StatusOK); isJSONMedia(w.mediaType) {
		w.body.Write(p)
	}
	n, err := w.ResponseWriter.Write(p)
	w.writeFailed = w.writeFailed || err != nil
	return n, err
}

func isJSONMedia(media string) bool {
	return media == rest.MediaJSON || strings.HasSuffix(media, "+json")
}

// responseValidator validates responses. It loads the document once and compiles each schema on first use.
type responseValidator struct {
	mu              sync.Mutex
	openAPIDocument any
	compiler        *jsonschema.Compiler
}

// sharedOpenAPIDocument saves each test from building the document, which is slow.
var sharedOpenAPIDocument = httpapi.New(httpapi.Config{Version: testVersion}).Internals().OpenAPIDocument

var sharedResponseValidator responseValidator

// lookupJSONPath follows the keys through the nested objects in v. It returns the object that it
// reaches, or nil if there is none.
func lookupJSONPath(v any, keys ...string) map[string]any {
	object, _ := v.(map[string]any)
	for _, key := range keys {
		object, _ = object[key].(map[string]any)
	}
	return object
}

func (r *responseValidator) loadDocument() error {
	text, err := sharedOpenAPIDocument()
	if err != nil {
		return err
	}
	if r.openAPIDocument, err = jsonschema.UnmarshalJSON(bytes.NewReader(text)); err != nil {
		return err
	}
	// Forbid additional properties for this test. The published schemas allow them so that clients
	// tolerate new fields, but the server must document every field that it sends.
	for _, s := range lookupJSONPath(r.openAPIDocument, "components", "schemas") {
		if s := lookupJSONPath(s); s["properties"] != nil && s["additionalProperties"] == nil {
			s["additionalProperties"] = false
		}
	}
	r.compiler = jsonschema.NewCompiler()
	r.compiler.AssertFormat()
	return r.compiler.AddResource("urn:openapi", r.openAPIDocument)
}

// responseSchema returns the schema of a response, or nil if its body is not JSON or is not described.
func (r *responseValidator) responseSchema(pattern string, status int, media string) (*jsonschema.Schema, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.compiler == nil {
		if err := r.loadDocument(); err != nil {
			return nil, err
		}
	}
	method, route, _ := strings.Cut(pattern, " ")
	method = strings.ToLower(method)
	responses := lookupJSONPath(r.openAPIDocument, "paths", route, method, "responses")
	if responses == nil { // the request is for the dashboard or for an unknown route
		if media == "application/problem+json" {
			return r.compiler.Compile("urn:openapi#/components/schemas/Problem")
		}
		return nil, nil
	}
	key := strconv.Itoa(status)
	if status == http.StatusInternalServerError {
		key = "default" // every other status must be listed
	}
	switch content := lookupJSONPath(responses, key, "content"); {
	case responses[key] == nil:
		return nil, fmt.Errorf("status %d is not documented", status)
	case content == nil && media == "":
		return nil, nil
	case strings.Contains(fmt.Sprint(lookupJSONPath(responses, key)["description"]), "`Accept: "+media+"`"):
		return nil, nil
	case content[media] == nil:
		return nil, fmt.Errorf("media type %q is not documented for status %d", media, status)
	case !isJSONMedia(media):
		return nil, nil
	}
	if ref, ok := lookupJSONPath(responses, key, "content", media, "schema")["$ref"].(string); ok {
		return r.compiler.Compile("urn:openapi" + ref)
	}
	escape := strings.NewReplacer("/", "~1", "{", "%7B", "}", "%7D").Replace
	return r.compiler.Compile(fmt.Sprintf("urn:openapi#/paths/%s/%s/responses/%s/content/%s/schema", escape(route), method, key, escape(media)))
}

func (r *responseValidator) validateResponse(pattern string, status int, media string, body []byte) error {
	s, err := r.responseSchema(pattern, status, media)
	if s == nil || err != nil {
		return err
	}
	if len(body) > 256<<10 && !testenv.IsLongRun() {
		return nil // large bodies are slow to validate, and have the same schemas as small ones
	}
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(body))
	if err != nil {
		return err
	}
	return s.Validate(v)
}

func TestValidatorRejectsWrongResponses(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		status      int
		media, body string
		valid       bool
	}{
		{200, rest.MediaJSON, `{"operations":[]}`, true},
		{200, rest.MediaJSON, `{"operations":null}`, false},
		{200, rest.MediaJSON, `{}`, false},
		{200, rest.MediaJSON, `{"operations":[],"extra":1}`, false},
		{200, rest.MediaText, ``, false},
		{201, rest.MediaJSON, `{"operations":[]}`, false},
		{418, "application/problem+json", `{"type":"urn:t","title":"t","status":418,"code":"c","detail":"d"}`, false},
		{500, "application/problem+json", `{}`, false},
	} {
		if err := sharedResponseValidator.validateResponse("GET /v1/operations", tt.status, tt.media, []byte(tt.body)); (err == nil) != tt.valid {
			t.Errorf("%d %s %s: %v", tt.status, tt.media, tt.body, err)
		}
	}
}
