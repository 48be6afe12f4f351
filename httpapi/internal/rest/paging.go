package rest

import (
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

const MaxPageSize = 500

// MaxPageBytes ends a page early, so that large payloads don't add up.
const MaxPageBytes = 1 << 20

// MaxScanTime bounds how long a list looks at jobs one by one.
const MaxScanTime = 500 * time.Millisecond

func PageParams() []Param {
	return []Param{
		{Name: "limit", Kind: "integer", DefaultValue: 50, Doc: "How many at most, 1 to 500. A page may be shorter although there is more."},
		{Name: "cursor", Kind: "string", Doc: "Where to go on: next_cursor of the page before, with the same parameters."},
	}
}

// pageRequest is which part of a list is asked for.
type pageRequest struct {
	Limit int
	After job.ID
	Scope string
}

func (q *Query) Page(list string) pageRequest {
	p := pageRequest{Limit: int(q.Integer("limit", 50, 1, MaxPageSize)), Scope: q.CursorScope(list)}
	if text, ok := q.String("cursor"); ok {
		id, good := decodeCursor(text, p.Scope)
		if !good {
			q.badCursor()
		}
		p.After = id
	}
	return p
}

// CursorScope names what a cursor belongs to: the parameters that make the list what it
// is, without where in it the reader stands.
func (q *Query) CursorScope(list string) string {
	v := url.Values{}
	for name, values := range q.Values {
		switch name {
		case "cursor", "limit", "consistency", "namespace":
		default:
			v[name] = values
		}
	}
	return q.Namespace + "/" + list + "?" + v.Encode()
}

// NameCursor returns the name after which a page of a list sorted by name starts, or "" for the
// first page.
func (q *Query) NameCursor(scope string) (after string) {
	if text, ok := q.String("cursor"); ok {
		if after, ok = decodeNameCursor(text, scope); !ok {
			q.badCursor()
		}
	}
	return after
}

// badCursor notes that a cursor belongs elsewhere.
func (q *Query) badCursor() {
	q.Fail("invalid_cursor", "cursor", "is not a cursor of this list with these parameters; leave it out to begin at the top")
}

// LinkNextPage sets the Link header to the page that follows the ID last, and returns its cursor.
func (w *Response) LinkNextPage(r *http.Request, last job.ID, scope string) string {
	cursor := encodeCursor(last, scope)
	w.setNextLink(r, cursor)
	return cursor
}

// LinkNextNamePage is LinkNextPage for a list sorted by name.
func (w *Response) LinkNextNamePage(r *http.Request, last, scope string) string {
	cursor := EncodeNameCursor(last, scope)
	w.setNextLink(r, cursor)
	return cursor
}

// setNextLink sets the Link header to the page that starts at cursor.
func (w *Response) setNextLink(r *http.Request, cursor string) {
	v := r.URL.Query()
	v.Set("cursor", cursor)
	if w.Namespace != "" {
		v.Set("namespace", w.Namespace)
	}
	w.Header().Set("Link", "<"+r.URL.EscapedPath()+"?"+v.Encode()+`>; rel="next"`)
}

// SetSearchTiming tells how many milliseconds a search has taken (W3C Server Timing), so that who repeats it can do so
// the more seldom the more it costs.
func SetSearchTiming(w *Response, began time.Time) {
	w.Header().Set("Server-Timing", fmt.Sprintf("search;dur=%.1f", time.Since(began).Seconds()*1000))
}
