package builtin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/internal/download"
)

// execInput is the source of an input file. In JSON, it is the digest of an artifact, or an object
// of the form {"url":"…","sha256":"…"} with an optional "max_size".
type execInput struct {
	digest  string
	url     *url.URL // nil for an artifact
	maxSize Size     // zero means no limit
}

// UnmarshalJSON implements json.Unmarshaler. Its errors omit the URL, which may contain secrets.
func (in *execInput) UnmarshalJSON(b []byte) error {
	if b[0] != '{' {
		_ = json.Unmarshal(b, &in.digest) // validateInputs reports the missing digest with the file's name
		return nil
	}
	var source struct {
		URL     string `json:"url"`
		SHA256  string `json:"sha256"`
		MaxSize Size   `json:"max_size"`
	}
	if err := decodeStrict(b, &source); err != nil {
		return err
	}
	u, err := url.Parse(source.URL)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return badPayloadError(`has an entry in inputs without an http or https URL in "url"`)
	}
	*in = execInput{url: u, digest: api.DigestPrefix + strings.ToLower(source.SHA256), maxSize: source.MaxSize}
	return nil
}

func (p *execPayload) validateInputs() error {
	paths := map[string]bool{}
	for name := range p.Files {
		paths[path.Clean(name)] = true
	}
	for _, name := range slices.Sorted(maps.Keys(p.Inputs)) {
		switch {
		case escapesDir(name):
			return badPayloadError("has the path %q in inputs, which is not inside the program's working directory", name)
		case !api.IsDigest(p.Inputs[name].digest):
			return badPayloadError(`has the invalid entry %q in inputs; use an artifact digest, or {"url":"…","sha256":"…"} with 64 hexadecimal digits`, name)
		case paths[path.Clean(name)]:
			return badPayloadError("has the path %q more than once in files and inputs; rename one of the files", name)
		}
		paths[path.Clean(name)] = true
	}
	return nil
}

// newURLClient returns the client for inputs that have a URL. If dialer is nil, the client connects
// only to public addresses.
func newURLClient(dialer *net.Dialer) *http.Client {
	if dialer == nil {
		dialer, _ = PublicDialer(nil) // an empty list is always valid
	}
	return &http.Client{Transport: newHTTPTransport(dialer), CheckRedirect: func(next *http.Request, before []*http.Request) error {
		next.Header.Del("Referer") // it includes the query, which may contain a signature
		return new(httpPayload).checkRedirect(next, before)
	}}
}

// downloadURL downloads an input to the file at path, and verifies its digest. Its errors omit the
// URL's user information and query.
func downloadURL(ctx context.Context, client *http.Client, in execInput, path string, progress func(done, total int64)) error {
	return download.ToPath(ctx, path, download.Source{
		Digest: in.digest, Progress: progress,
		Get: func(ctx context.Context, header http.Header) (*http.Response, error) {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, in.url.String(), nil)
			if err != nil {
				return nil, fmt.Errorf("%s is not a valid URL", redactURL(in.url))
			}
			req.Header = header
			req.Header.Set("User-Agent", "orrery")
			resp, err := client.Do(req)
			if err != nil {
				return nil, transportError(ctx, req, err)
			}
			if resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusPartialContent {
				return resp, nil
			}
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusRequestedRangeNotSatisfiable {
				return nil, download.ErrRangeNotSatisfiable
			}
			// Omit the body and the server's status text, which may repeat the URL.
			resp.Status = fmt.Sprint(resp.StatusCode, " ", http.StatusText(resp.StatusCode))
			return nil, unexpectedStatusError(resp, nil)
		},
		Retryable: func(err error) bool {
			e, ok := errors.AsType[*agent.Error](err)
			return ok && (e.Kind == "unreachable" || e.HTTPStatus >= 500 || e.HTTPStatus == http.StatusTooManyRequests)
		},
	})
}
