package docsite

import (
	"cmp"
	"net/http"
	"path"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/dashboard"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// maxPathBytes is the maximum length of a request path. The limit keeps the 404 page small. Each
// segment of the path adds a "../" to every relative link on that page.
const maxPathBytes = 120

const (
	mediaHTML = "text/html; charset=utf-8"
	mediaText = "text/plain; charset=utf-8"
)

var errTooManySearches = job.Errorf(job.Overloaded, "memory_full", "this node has too many unauthenticated requests in flight").
	WithHint("retry in a second")

// pageCSP is a copy of the dashboard's content security policy that also allows submitting the
// search form.
var pageCSP = strings.Replace(dashboard.ContentSecurityPolicy, "form-action 'none'", "form-action 'self'", 1)

// fileCSP allows the inline styles of SVG charts and nothing else.
const fileCSP = "default-src 'none'; style-src 'unsafe-inline'; sandbox"

// mediaTypes maps file extensions to media types. Other files are served as plain text.
var mediaTypes = map[string]string{
	".css": "text/css; charset=utf-8", ".gif": "image/gif", ".jpg": "image/jpeg",
	".png": "image/png", ".svg": "image/svg+xml", ".webp": "image/webp",
}

// Serve responds to a GET or HEAD request for /llms.txt, /docs or a path below /docs. A page's
// path with ".md" appended returns its Markdown source.
func (s *Site) Serve(x *rest.Exchange) error {
	r := x.Request
	escaped := r.URL.EscapedPath()
	if len(escaped) > maxPathBytes {
		return rest.RouteNotFound(r.Method, r.URL.Path, "/docs")
	}

	root := strings.Repeat("../", strings.Count(escaped, "/")-1)
	name := strings.Trim(strings.TrimPrefix(r.URL.Path, "/docs"), "/")
	x.Header().Set("Content-Security-Policy", pageCSP)
	x.Header().Set("Referrer-Policy", "no-referrer")
	x.Header().Set("Cache-Control", "no-cache")

	// A page has several spellings, such as with a trailing slash. Only its canonical URL is served as
	// HTML, and the others redirect to it, because the page's links are relative to that URL.
	file := s.pageFile(pagePath(name))
	switch {
	case escaped == "/llms.txt":
		return s.writeStatic(x, mediaText, name)
	case name == "llms.txt":
		return redirect(x, root+name)
	case file != "" && path.Ext(name) == ".md":
		return s.writeStatic(x, "text/markdown; charset=utf-8", file)
	case file != "" && escaped == "/"+pageURL(pagePath(file)):
		return s.writeStatic(x, mediaHTML, pagePath(file))
	case file != "":
		return redirect(x, root+pageURL(pagePath(file)))
	case s.fileNames[name] || name == "style.css":
		x.Header().Set("Content-Security-Policy", fileCSP)
		return s.writeStatic(x, cmp.Or(mediaTypes[path.Ext(name)], mediaText), name)
	case name == "search":
		query := strings.ToValidUTF8(r.URL.Query().Get("q"), "")
		query = textutil.TruncateRunes(query, maxQueryRunes)
		results, err := s.search(query)
		if err != nil {
			return err
		}
		return writeBudgetedBody(x, http.StatusOK, s.layoutSearch(root, query, results))
	}

	if location, ok := movedPageURL(name); ok {
		return redirect(x, root+location)
	}

	results, err := s.suggest(name)
	if err != nil {
		return err
	}
	return writeBudgetedBody(x, http.StatusNotFound, s.layoutNotFound(root, results))
}

// redirect keeps the location relative. http.Redirect would make it absolute, which would drop a
// proxy's path prefix.
func redirect(x *rest.Exchange, location string) error {
	x.Header().Set("Location", location)
	x.WriteHeader(http.StatusFound)
	return nil
}

func (s *Site) search(query string) ([]searchResult, error) {
	index, err := s.index()
	if err != nil {
		return nil, err
	}
	return index.search(query), nil
}

// suggest returns the pages that the user may have been looking for when requesting an unknown
// path. It first looks for pages with a similar name. If there are none, it runs a text search with
// the last segment of the path as the query.
func (s *Site) suggest(name string) ([]searchResult, error) {
	base := path.Base(pagePath(name))
	var known []string
	var links []navLink
	for _, group := range s.nav {
		for _, link := range group.links {
			known = append(known, path.Base(link.name))
			links = append(links, link)
		}
	}

	var results []searchResult
	closest := textutil.ClosestMatch(base, known)
	for i, link := range links {
		if known[i] == base || known[i] == closest {
			results = append(results, searchResult{url: pageURL(link.name), title: link.title})
		}
	}
	if results == nil {
		return s.search(base)
	}
	return results, nil
}

func (s *Site) writeStatic(x *rest.Exchange, mediaType, file string) error {
	body, err := s.responseBody(file)
	if err != nil {
		return err
	}

	if !x.Write304IfETagMatches(body) {
		x.Header().Set("Content-Type", mediaType)
		_, _ = x.Write(body)
	}
	return nil
}

func writeBudgetedBody(x *rest.Exchange, status int, body []byte) error {
	// The body stays in memory until the client has read it, and the client may be slow.
	if !x.TryReserveBodyMemory(int64(len(body))) {
		return errTooManySearches
	}

	x.Header().Set("Content-Type", mediaHTML)
	x.WriteHeader(status)
	_, _ = x.Write(body)
	return nil
}
