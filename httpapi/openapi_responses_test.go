package httpapi

import (
	"bytes"
	"fmt"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// ServeHTTP serves a request and fails the test if the response does not match the OpenAPI document.
func (b *testAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, benchmark := b.t.(*testing.B); benchmark {
		b.API.ServeHTTP(w, r)
		return
	}
	rec := &recordingWriter{ResponseWriter: w}
	b.API.ServeHTTP(rec, r)
	if rec.status == 0 || rec.writeFailed || r.Method == http.MethodHead {
		return
	}
	if err := sharedValidator.check(b.API, r.Pattern, rec.status, rec.mediaType, rec.body.Bytes()); err != nil {
		b.t.Errorf("%s %.100s: the response violates the OpenAPI document: %v\n%.500s", r.Method, r.URL, err, rec.body.Bytes())
	}
}

// recordingWriter records the status and media type of a response, and its body if that is JSON.
type recordingWriter struct {
	http.ResponseWriter
	status      int
	mediaType   string
	body        bytes.Buffer
	writeFailed bool // a write failed, so the body is incomplete
}

func (c *recordingWriter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (c *recordingWriter) record(status int) {
	if c.status == 0 && status >= http.StatusOK {
		c.status = status
		c.mediaType, _, _ = mime.ParseMediaType(c.Header().Get("Content-Type"))
	}
}

func (c *recordingWriter) WriteHeader(status int) {
	c.record(status)
	c.ResponseWriter.WriteHeader(status)
}

func (c *recordingWriter) Write(p []byte) (int, error) {
	if c.record(http.StatusOK); isJSONMedia(c.mediaType) {
		c.body.Write(p)
	}
	n, err := c.ResponseWriter.Write(p)
	c.writeFailed = c.writeFailed || err != nil
	return n, err
}

func isJSONMedia(media string) bool {
	return media == rest.MediaJSON || strings.HasSuffix(media, "+json")
}

// responseValidator validates responses. It loads the document once and compiles each schema on first use.
type responseValidator struct {
	mu       sync.Mutex
	document any
	compiler *jsonschema.Compiler
}

var sharedValidator responseValidator

// lookupJSONPath returns the object at a path of keys, or nil.
func lookupJSONPath(v any, keys ...string) map[string]any {
	object, _ := v.(map[string]any)
	for _, key := range keys {
		object, _ = object[key].(map[string]any)
	}
	return object
}

func (c *responseValidator) load(a *API) error {
	text, err := a.openAPIDocument()
	if err != nil {
		return err
	}
	if c.document, err = jsonschema.UnmarshalJSON(bytes.NewReader(text)); err != nil {
		return err
	}
	// Clients must tolerate new fields, but the server must document every field that it sends.
	for _, s := range lookupJSONPath(c.document, "components", "schemas") {
		if s := lookupJSONPath(s); s["properties"] != nil && s["additionalProperties"] == nil {
			s["additionalProperties"] = false
		}
	}
	c.compiler = jsonschema.NewCompiler()
	c.compiler.AssertFormat()
	return c.compiler.AddResource("urn:openapi", c.document)
}

// schema returns the schema of a response, or nil if its body is not JSON or is not described.
func (c *responseValidator) schema(a *API, pattern string, status int, media string) (*jsonschema.Schema, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.compiler == nil {
		if err := c.load(a); err != nil {
			return nil, err
		}
	}
	method, route, _ := strings.Cut(pattern, " ")
	method = strings.ToLower(method)
	responses := lookupJSONPath(c.document, "paths", route, method, "responses")
	if responses == nil { // the dashboard, or an unknown route
		if media == "application/problem+json" {
			return c.compiler.Compile("urn:openapi#/components/schemas/Problem")
		}
		return nil, nil
	}
	key := strconv.Itoa(status)
	if responses[key] == nil && status >= http.StatusBadRequest {
		key = "default"
	}
	switch content := lookupJSONPath(responses, key, "content"); {
	case responses[key] == nil:
		return nil, fmt.Errorf("status %d is not documented", status)
	case content == nil && media == "":
		return nil, nil
	case content[media] == nil:
		return nil, fmt.Errorf("media type %q is not documented for status %d", media, status)
	case !isJSONMedia(media):
		return nil, nil
	}
	if ref, ok := lookupJSONPath(responses, key, "content", media, "schema")["$ref"].(string); ok {
		return c.compiler.Compile("urn:openapi" + ref)
	}
	escape := strings.NewReplacer("/", "~1", "{", "%7B", "}", "%7D").Replace
	return c.compiler.Compile(fmt.Sprintf("urn:openapi#/paths/%s/%s/responses/%s/content/%s/schema", escape(route), method, key, escape(media)))
}

func (c *responseValidator) check(a *API, pattern string, status int, media string, body []byte) error {
	s, err := c.schema(a, pattern, status, media)
	if s == nil || err != nil {
		return err
	}
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(body))
	if err != nil {
		return err
	}
	return s.Validate(v)
}

func TestContractRejectsWrongResponses(t *testing.T) {
	t.Parallel()
	b := newTestAPI(t)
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
		{500, "application/problem+json", `{}`, false},
	} {
		if err := sharedValidator.check(b.API, "GET /v1/operations", tt.status, tt.media, []byte(tt.body)); (err == nil) != tt.valid {
			t.Errorf("%d %s %s: %v", tt.status, tt.media, tt.body, err)
		}
	}
}
