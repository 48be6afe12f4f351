package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

const maxPageSize = 500

// maxPageBytes ends a page early, so that large payloads don't add up.
const maxPageBytes = 1 << 20

// maxScanTime bounds how long a list looks at jobs one by one.
const maxScanTime = 500 * time.Millisecond

func pageParams() []param {
	return []param{
		{name: "limit", kind: "integer", defaultValue: 50, doc: "How many at most, 1 to 500. A page may be shorter although there is more."},
		{name: "cursor", kind: "string", doc: "Where to go on: next_cursor of the page before, with the same parameters."},
	}
}

// pageRequest is which part of a list is asked for.
type pageRequest struct {
	limit int
	after job.ID
	scope string
}

func (q *query) page(list string) pageRequest {
	p := pageRequest{limit: int(q.integer("limit", 50, 1, maxPageSize)), scope: q.cursorScope(list)}
	if text, ok := q.string("cursor"); ok {
		id, good := decodeCursor(text, p.scope)
		if !good {
			q.badCursor()
		}
		p.after = id
	}
	return p
}

// cursorScope names what a cursor belongs to: the parameters that make the list what it
// is, without where in it the reader stands.
func (q *query) cursorScope(list string) string {
	v := url.Values{}
	for name, values := range q.values {
		switch name {
		case "cursor", "limit", "consistency", "namespace":
		default:
			v[name] = values
		}
	}
	return q.namespace + "/" + list + "?" + v.Encode()
}

// nameCursor returns the name after which a page of a list sorted by name starts, or "" for the
// first page.
func (q *query) nameCursor(scope string) (after string) {
	if text, ok := q.string("cursor"); ok {
		if after, ok = decodeNameCursor(text, scope); !ok {
			q.badCursor()
		}
	}
	return after
}

// badCursor notes that a cursor belongs elsewhere.
func (q *query) badCursor() {
	q.fail("invalid_cursor", "cursor", "is not a cursor of this list with these parameters; leave it out to begin at the top")
}

// linkNextPage sets the Link header to the page that follows the ID last, and returns its cursor.
func (w *response) linkNextPage(r *http.Request, last job.ID, scope string) string {
	cursor := encodeCursor(last, scope)
	w.setNextLink(r, cursor)
	return cursor
}

// linkNextNamePage is LinkNextPage for a list sorted by name.
func (w *response) linkNextNamePage(r *http.Request, last, scope string) string {
	cursor := encodeNameCursor(last, scope)
	w.setNextLink(r, cursor)
	return cursor
}

// setNextLink sets the Link header to the page that starts at cursor.
func (w *response) setNextLink(r *http.Request, cursor string) {
	v := r.URL.Query()
	v.Set("cursor", cursor)
	if w.namespace != "" {
		v.Set("namespace", w.namespace)
	}
	w.Header().Set("Link", "<"+r.URL.EscapedPath()+"?"+v.Encode()+`>; rel="next"`)
}

// setSearchTiming tells how many milliseconds a search has taken (W3C Server Timing), so that who repeats it can do so
// the more seldom the more it costs.
func setSearchTiming(w *response, began time.Time) {
	w.Header().Set("Server-Timing", fmt.Sprintf("search;dur=%.1f", time.Since(began).Seconds()*1000))
}
